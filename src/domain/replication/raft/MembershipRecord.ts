/**
 * Encodes a configuration for a snapshot, and for the message that announces a snapshot (SPEC §15, §16).
 *
 * Each configuration has exactly one encoding, and decoding rejects any configuration that breaks an
 * invariant of {@link Membership}. Proof: `test/domain/replication/peer/PeerMessages.test.ts`.
 *
 * Shape (numbers in parentheses are sizes in bytes): `version 0x01 ‖ autoLeave(1)`, then four lists. They
 * hold the voters, the outgoing voters, the learners and the next learners. Each list is `count(2)`, followed
 * by one `memberId(8)` per member in ascending order.
 */
import type { ByteReader } from "../../base/bytes/ByteReader.ts"
import type { ByteWriter } from "../../base/bytes/ByteWriter.ts"
import type { MemberId } from "../../Ids.ts"
import * as Membership from "./Membership.ts"

const version = 0x01

export const bytesOf = (membership: Membership.Membership): number =>
  listsOf(membership).reduce((size, list) => size + 2 + 8 * list.length, 2)

/** Writes the membership. `writer` must have room for `bytesOf(membership)` more bytes. */
export function write(writer: ByteWriter, membership: Membership.Membership): ByteWriter {
  writer.u8(version).u8(membership.autoLeave ? 1 : 0)
  for (const list of listsOf(membership)) {
    writer.u16(list.length)
    for (const id of list) writer.u64(id)
  }
  return writer
}

/** Reads a configuration, and refuses it if it breaks an invariant of {@link Membership}. */
export function read(reader: ByteReader): Membership.Membership {
  reader.version(version)
  const autoLeave = reader.choice(0, 1, "unknownFlag") === 1
  const voters = readList(reader)
  const votersOutgoing = readList(reader)
  const learners = readList(reader)
  const learnersNext = readList(reader)
  const membership = { voters, votersOutgoing, learners, learnersNext, autoLeave }
  if (!isConsistent(membership)) reader.refuse("outOfRange")
  return membership
}

const listsOf = ({
  learners,
  learnersNext,
  voters,
  votersOutgoing
}: Membership.Membership): ReadonlyArray<ReadonlyArray<MemberId>> => [
  voters,
  votersOutgoing,
  learners,
  learnersNext
]

function readList(reader: ByteReader): ReadonlyArray<MemberId> {
  const count = reader.count("u16", 8)
  const ids: Array<MemberId> = []
  for (let at = 0; at < count; at++) {
    const id = reader.within("u64", 1, Number.MAX_SAFE_INTEGER) as MemberId
    if (id <= (ids.at(-1) ?? 0)) reader.refuse("notCanonical")
    ids.push(id)
  }
  return ids
}

function isConsistent(membership: Membership.Membership): boolean {
  const { autoLeave, learners, learnersNext, voters, votersOutgoing } = membership
  const isJoint = Membership.isJoint(membership)
  return (
    learners.every((id) => !Membership.isVoter(membership, id)) &&
    learnersNext.every((id) => votersOutgoing.includes(id) && !voters.includes(id)) &&
    (isJoint || (learnersNext.length === 0 && !autoLeave))
  )
}
