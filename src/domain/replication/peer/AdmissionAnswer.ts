/**
 * The answer that a member sends to a node that has asked to join the cluster (SPEC §3, §15).
 *
 * Proof: `AdmissionAnswer.test.ts`.
 *
 * An answer begins with `"SEALOGA" ‖ version(1) 0x01 ‖ tag(1)`. Numbers in parentheses are sizes in bytes.
 * The tag determines the remaining fields:
 * - Tag 1, admitted: `clusterId(16) ‖ memberId(8)`. Version 0x02 adds the pins of all members (`PinTable`).
 * - Tag 2, waiting: `addressLength(1) ‖ address`. This is the leader's peer address, which is empty if
 *   unknown. Version 0x02 adds `length(2) ‖ why`, where `why` is the reason for the wait in UTF-8.
 * - Tag 3, refused: `reason(1)`.
 */

import { ByteReader, type Decoded } from "../../base/bytes/ByteReader.ts"
import { ByteWriter } from "../../base/bytes/ByteWriter.ts"
import * as Compatibility from "../../Compatibility.ts"
import * as Endpoint from "../../Endpoint.ts"
import type { ClusterId, MemberId } from "../../Ids.ts"
import * as Introduction from "./Introduction.ts"
import * as PinTable from "./PinTable.ts"

/**
 * The message for each refusal reason, with the problem and the remedy. In these messages, "it" is the node
 * that introduced itself. A reason is sent as its position in this object, so the order must not change.
 */
export const refusals = {
  protocolUnknown: `it uses a different protocol version; if ${Compatibility.tooOld}, ${Compatibility.advice}`,
  otherBootstrapList:
    "its --bootstrap list is different; give every node the same list, in the same order",
  nameTaken:
    "its name belongs to a member whose data directory it does not have; if that directory is lost, run `sealog member replace NAME` at another member. To add a further node, choose another name, and run `sealog member invite`. Either command prints a --join flag: start the node with it, and without --bootstrap",
  directoryCopied:
    "its data directory is a copy of another node's; start it with an empty data directory",
  foundedWithout:
    "the cluster was founded without it; run `sealog member invite` at a member, and start the node with the printed --join flag instead of --bootstrap",
  invitationUnknown:
    "its invitation has been used, is older than an hour, or was issued before the inviting node last started; create a new one: sealog member invite"
} as const

/**
 * The text that a joining node prints when the inviting member does not recognize the invitation.
 *
 * The node retries for a while, because the refusal can be temporary. The member may have added the node and
 * then restarted, which erases its invitations. Once the member has replayed the Raft log, it finds the node
 * in the member list.
 */
export const invitationNotKnownYet = "does not know the invitation yet"

export type AdmissionRefusedReason = keyof typeof refusals

/** A reason is encoded as its index in this list. */
export const reasons = Object.keys(refusals) as ReadonlyArray<AdmissionRefusedReason>

export type AdmissionAnswer =
  | {
      readonly _tag: "Admitted"
      readonly clusterId: ClusterId
      readonly memberId: MemberId
      /**
       * The pins (public key hashes) of all members. The field is present only if the joining node has
       * authenticated with its own key.
       */
      readonly pins?: PinTable.PinTable | undefined
    }
  /** The node is not a member yet. It should ask the leader, if the leader is known. */
  | {
      readonly _tag: "Waiting"
      readonly leader: Endpoint.Endpoint | undefined
      /** Why the node cannot be admitted yet. */
      readonly why?: string | undefined
    }
  /** The refusal is final: retrying does not help. */
  | { readonly _tag: "Refused"; readonly reason: AdmissionRefusedReason }

const magic = "SEALOGA"
const plainVersion = 0x01
const pinnedVersion = 0x02
export const whyBytesMax = 1024

export function encode(answer: AdmissionAnswer): Buffer {
  const begin = (bytes: number, tag: number, version = plainVersion) =>
    ByteWriter.allocate(magic.length + 2 + bytes)
      .ascii(magic)
      .u8(version)
      .u8(tag)
  switch (answer._tag) {
    case "Admitted": {
      const { clusterId, memberId, pins } = answer
      if (pins === undefined) return begin(24, 1).hex128(clusterId).u64(memberId).done()
      const writer = begin(24 + PinTable.bytesOf(pins), 1, pinnedVersion)
      return PinTable.write(writer.hex128(clusterId).u64(memberId), pins).done()
    }
    case "Waiting": {
      const address = answer.leader === undefined ? "" : Endpoint.format(answer.leader)
      // The decoder refuses control characters, and the text can come from any error message.
      const text = answer.why?.replaceAll(/\p{Cc}/gu, " ")
      const why = text === undefined ? undefined : Buffer.from(text)
      const isPlain = why === undefined
      const whyBytes = isPlain ? 0 : 2 + why.length
      const writer = begin(1 + address.length + whyBytes, 2, isPlain ? plainVersion : pinnedVersion)
        .u8(address.length)
        .ascii(address)
      return (isPlain ? writer : writer.u16(why.length).bytes(why)).done()
    }
    case "Refused":
      return begin(1, 3).u8(reasons.indexOf(answer.reason)).done()
  }
}

/** Decodes an answer. Fails with `unknownVersion` if the sender uses an unknown protocol version. */
export function decode(bytes: Uint8Array): Decoded<AdmissionAnswer> {
  const reader = new ByteReader("admission", bytes)
  if (reader.bytes(magic.length).toString("latin1") !== magic) reader.refuse("unknownTag")
  const isPinned = reader.versionUpTo(pinnedVersion) === pinnedVersion
  return reader.end(readAnswer(reader, isPinned))
}

function readAnswer(reader: ByteReader, isPinned: boolean): AdmissionAnswer {
  switch (reader.choice(1, isPinned ? 2 : 3, "unknownTag")) {
    case 1: {
      const clusterId = reader.hex128() as ClusterId
      const memberId = reader.within("u64", 1, Number.MAX_SAFE_INTEGER) as MemberId
      const admitted = { _tag: "Admitted", clusterId, memberId } as const
      return isPinned ? { ...admitted, pins: PinTable.read(reader) } : admitted
    }
    case 2: {
      const waiting = { _tag: "Waiting", leader: Introduction.readAddress(reader, 0) } as const
      return isPinned ? { ...waiting, why: readWhy(reader) } : waiting
    }
    default: {
      const reason = reasons[reader.choice(0, reasons.length - 1, "unknownTag")]!
      return { _tag: "Refused", reason }
    }
  }
}

/**
 * Reads the reason why the node must wait. The text is printed for an operator, so it must be valid UTF-8
 * without control characters.
 */
function readWhy(reader: ByteReader): string {
  const bytes = reader.block("u16", 0, whyBytesMax)
  const text = bytes.toString()
  const isText = Buffer.from(text).equals(bytes) && !/\p{Cc}/u.test(text)
  if (!isText) reader.refuse("outOfRange")
  return text
}
