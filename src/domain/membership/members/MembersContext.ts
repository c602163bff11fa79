/**
 * Encodes the `context` field of a membership change, which describes the members that the change adds or
 * updates (SPEC §15). The Raft core passes these bytes on without reading them.
 *
 * Shape: a version byte, a 2-byte count, and then the members in ascending order of id, as `Member` encodes
 * them. A context that describes no member is empty.
 *
 * Version 0x01 has no pins, and version 0x02 has pins. Below `Level.memberPins`, some members might run a
 * release that cannot read version 0x02. All replicas must reach the same result, so newer releases also
 * reject version 0x02 at those levels. Version 0x03 has the bytes of version 0x02, and describes joining
 * learners. It is rejected below `Level.joiningLearners`.
 * Proof: `test/domain/membership/members/MembersRecord.test.ts`.
 */
import * as Result from "effect/Result"
import { ByteReader } from "../../base/bytes/ByteReader.ts"
import { ByteWriter } from "../../base/bytes/ByteWriter.ts"
import { invariant } from "../../Invariant.ts"
import * as Level from "../level/Level.ts"
import * as Member from "./Member.ts"

const plain = 0x01
const pinned = 0x02
const joining = 0x03

/** Encodes the members. Either all of them must have a pin, or none. The same holds for `isJoining`. */
export function encode(members: ReadonlyArray<Member.Member>): Uint8Array {
  if (members.length === 0) return new Uint8Array(0)
  const version = Member.versionOf(members[0]!)
  invariant(
    members.every((member) => Member.versionOf(member) === version),
    "the members of a context have one version"
  )
  const size = members.reduce((bytes, member) => bytes + Member.bytesOf(member), 3)
  const writer = ByteWriter.allocate(size).u8(version).u16(members.length)
  for (const member of members.toSorted((a, b) => a.id - b.id)) Member.write(writer, member)
  return writer.done()
}

/** Returns `undefined` if the bytes are not a valid context at this level. */
export function decode(
  bytes: Uint8Array,
  level: number = Level.newest
): ReadonlyArray<Member.Member> | undefined {
  if (bytes.length === 0) return []
  const reader = new ByteReader("member list in a membership change", bytes)
  const newest = level < Level.memberPins ? plain : level < Level.joiningLearners ? pinned : joining
  const version = reader.versionUpTo(newest)
  const members: Array<Member.Member> = []
  for (
    let remaining = reader.count("u16", Member.bytesMin);
    remaining > 0 && !reader.isRefused;
    remaining--
  ) {
    const member = Member.readVersion(reader, version)
    if (member.id <= (members.at(-1)?.id ?? 0)) reader.refuse("notCanonical")
    members.push(member)
  }
  if (members.length === 0) reader.refuse("notCanonical")
  return Result.getOrUndefined(reader.end(members))
}
