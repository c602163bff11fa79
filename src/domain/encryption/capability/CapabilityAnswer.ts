/**
 * A node's answer to a {@link Challenge} (SPEC §14). The node sends its identity, its supported formats, its
 * restart counter (epoch), and a proof for each data key that it can use. The leader can verify the proofs,
 * but must take the other fields on trust.
 *
 * Proof: `CapabilityAnswer.test.ts`.
 *
 * Shape, in this order, with sizes in bytes in parentheses:
 * - `"SEALOGC" ‖ version(1) ‖ requestId(8) ‖ clusterId(16) ‖ memberId(8) ‖ nameLength(1) ‖ nodeName`
 * - `incarnation(16) ‖ encryption(1) ‖ epoch(4) ‖ epochTakenBy(16) ‖ versionLength(1) ‖ softwareVersion`
 * - `formatCount(1)`, then `id(1) ‖ version(1)` for each format, ascending by id
 * - `proofCount(1)`, then `keyId(4) ‖ proof(32)` for each proof, ascending by key id
 * - `pin(32)`, only in version 0x02 of the answer. An answer without a pin has version 0x01.
 *
 * `encryption` is 0 for `off`, 1 for `withoutKek` and 2 for `ready`. The cluster and member ids are zero for
 * a non-member. `epochTakenBy` is zero if the node has not incremented its epoch since it started.
 */
import { ByteReader, type Decoded } from "../../base/bytes/ByteReader.ts"
import { ByteWriter } from "../../base/bytes/ByteWriter.ts"
import type { ClusterId, KeyId, MemberId, OpeningId, Pin } from "../../Ids.ts"
import * as WriterIdentity from "../WriterIdentity.ts"

/** The evidence that a node can use one data key. */
export interface KeyProof {
  /** The data key that the proof is about. */
  readonly keyId: KeyId
  /** The result of `CapabilityProof.prove` with that key. */
  readonly proof: Uint8Array
}

/** A node's answer when the leader checks whether that node can take part in encryption. */
export interface CapabilityAnswer extends WriterIdentity.WriterIdentity {
  /** Copied from the challenge. */
  readonly requestId: bigint
  /** `undefined` for a node that is still waiting to join. */
  readonly member: { readonly clusterId: ClusterId; readonly id: MemberId } | undefined
  /**
   * Whether the node has a KEK.
   * - `off`: no KEK is configured.
   * - `withoutKek`: the KEK source returned no key. With a proof: the data directory holds the KEK.
   * - `ready`: the node has a KEK.
   */
  readonly encryption: "off" | "withoutKek" | "ready"
  /**
   * The node's restart counter (`LocalEpoch`) for the raft data key in the challenge. The decoder accepts any
   * 32-bit number, so the leader must check the range.
   */
  readonly epoch: number
  /**
   * The random id of the node's current run, or `undefined` if the node has not incremented `epoch` in this
   * run. The leader uses this id to detect a cloned disk: the original and the clone can reach the same
   * epoch, but their runs have different ids.
   */
  readonly epochTakenBy: OpeningId | undefined
  /** The version of Sealog that the node runs. */
  readonly softwareVersion: string
  /** The newest supported version of each format, by format id. */
  readonly formats: ReadonlyMap<number, number>
  /** A proof for each requested key that the node can use, in any order. */
  readonly proofs: ReadonlyArray<KeyProof>
  /** The hash of the node's public key. The answer includes the hash only if the challenge asked for it. */
  readonly pin?: Pin | undefined
}

const magic = "SEALOGC"
const versionWithoutPin = 0x01
const versionWithPin = 0x02
const pinBytes = 32
const none = "0".repeat(32)
const encryptions = ["off", "withoutKek", "ready"] as const
const versionBytesMax = 64
const formatsMax = 0xff
const proofsMax = 2
const fixedBytes = magic.length + 1 + 8 + 16 + 8 + 1 + 4 + 16 + 3
/** A proof is an HMAC-SHA-256. */
const proofBytes = 32

/** The maximum size of an answer. A receiver rejects anything longer. */
export const bytesMax =
  fixedBytes + 17 + 64 + versionBytesMax + 2 * formatsMax + proofsMax * (4 + proofBytes) + pinBytes

export function encode(answer: CapabilityAnswer): Buffer {
  const { encryption, epoch, epochTakenBy, formats, member, pin, proofs, softwareVersion } = answer
  const pinLength = pin === undefined ? 0 : pinBytes
  const listBytes = 2 * formats.size + proofs.length * (4 + proofBytes) + pinLength
  const writer = ByteWriter.allocate(
    fixedBytes + WriterIdentity.bytesOf(answer) + softwareVersion.length + listBytes
  )
    .ascii(magic)
    .u8(pin === undefined ? versionWithoutPin : versionWithPin)
    .u64BigInt(answer.requestId)
    .hex128(member?.clusterId ?? none)
    .u64(member?.id ?? 0)
  WriterIdentity.write(writer, answer)
    .u8(encryptions.indexOf(encryption))
    .u32(epoch)
    .hex128(epochTakenBy ?? none)
    .u8(softwareVersion.length)
    .ascii(softwareVersion)
    .u8(formats.size)
  for (const [id, newest] of [...formats].sort(([a], [b]) => a - b)) writer.u8(id).u8(newest)
  writer.u8(proofs.length)
  const ascending = proofs.toSorted((a, b) => a.keyId - b.keyId)
  for (const { keyId, proof } of ascending) writer.u32(keyId).bytes(proof)
  if (pin !== undefined) writer.hex256(pin)
  return writer.done()
}

/** Decodes an answer. Fails with `unknownVersion` for an unsupported protocol version. */
export function decode(bytes: Uint8Array): Decoded<CapabilityAnswer> {
  const reader = new ByteReader("capability answer", bytes)
  if (reader.bytes(magic.length).toString("latin1") !== magic) reader.refuse("unknownTag")
  const isPinned = reader.versionUpTo(versionWithPin) === versionWithPin
  const requestId = reader.u64BigInt()
  const clusterId = reader.hex128() as ClusterId
  const id = reader.u64() as MemberId
  // The cluster id and the member id must be both set or both zero.
  if ((clusterId === none) !== (id === 0)) reader.refuse("outOfRange")
  const { incarnation, nodeName } = WriterIdentity.read(reader)
  const encryption = encryptions[reader.choice(0, 2, "unknownTag")]!
  const epoch = reader.u32()
  const takenBy = reader.hex128() as OpeningId
  const softwareVersion = reader.block("u8", 1, versionBytesMax).toString("latin1")
  if (!/^[!-~]*$/.test(softwareVersion)) reader.refuse("outOfRange")
  const formats = readFormats(reader)
  const proofs = readProofs(reader)
  const pin = isPinned ? (reader.hex256() as Pin) : undefined
  return reader.end({
    requestId,
    nodeName,
    incarnation,
    encryption,
    epoch,
    softwareVersion,
    formats,
    proofs,
    member: id === 0 ? undefined : { clusterId, id },
    epochTakenBy: takenBy === none ? undefined : takenBy,
    ...(pin === undefined ? {} : { pin })
  })
}

function readFormats(reader: ByteReader): ReadonlyMap<number, number> {
  const formats = new Map<number, number>()
  const count = reader.count("u8", 2)
  let previous = 0
  for (let at = 0; at < count && !reader.isRefused; at++) {
    previous = reader.within("u8", previous + 1, 0xff)
    formats.set(previous, reader.u8())
  }
  return formats
}

function readProofs(reader: ByteReader): ReadonlyArray<KeyProof> {
  const proofs: Array<KeyProof> = []
  const count = reader.within("u8", 0, proofsMax)
  for (let at = 0; at < count && !reader.isRefused; at++) {
    const keyId = reader.within("u32", (proofs.at(-1)?.keyId ?? 0) + 1, 0xffffffff) as KeyId
    proofs.push({ keyId, proof: reader.bytes(proofBytes) })
  }
  return proofs
}
