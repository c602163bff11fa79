/**
 * Encodes the members as records of the table `members`, which is part of every snapshot (SPEC §8, §16).
 *
 * There is one record for the configuration and one for each member, because most changes affect only one
 * member. If a member's record is missing, decoding reports corruption instead of leaving the member out.
 * Proof: `test/domain/membership/members/MembersRecord.test.ts`.
 *
 * Each value is a {@link Record}, checksummed together with its key. Numbers in parentheses are sizes in
 * bytes.
 * - Key `0x00`: `version 0x01 ‖ nextMemberId(8) ‖ configuration` (`MembershipRecord`). Above the first level,
 *   `version 0x02 ‖ level(1)` replaces the version byte. More fields follow `level`: `grantCount(2)` from
 *   level 3, `clusterKeyId(4)` from level 4, and `flags(1)` from level 10.
 * - Key `0x01 ‖ memberId(8)`: `version 0x01 ‖ member` (`Member`). Version 0x02 adds the pin, and version
 *   0x03 also marks a joining learner.
 * - Key `0x02 ‖ name`: `version 0x01 ‖ grant` (`AccessCommand`). Version 0x02 adds the cluster keys that the
 *   client has used. Version 0x03 is `grant ‖ other prefixes ‖ readable past ‖ hasKeys(1)`, and then those
 *   cluster keys. It is used only if one of its two lists is not empty.
 */
import * as Result from "effect/Result"
import { asBuffer, type ByteReader } from "../../base/bytes/ByteReader.ts"
import { ByteWriter } from "../../base/bytes/ByteWriter.ts"
import type { RecordCorrupted } from "../../base/bytes/Errors.ts"
import * as Record from "../../base/bytes/Record.ts"
import type { GroupId, KeyId, MemberId } from "../../Ids.ts"
import * as Limits from "../../Limits.ts"
import * as Membership from "../../replication/raft/Membership.ts"
import * as MembershipRecord from "../../replication/raft/MembershipRecord.ts"
import type { Change } from "../../storage/Changes.ts"
import type { Row } from "../../storage/StateTransaction.ts"
import type * as Access from "../grants/Access.ts"
import * as AccessCommand from "../grants/AccessCommand.ts"
import * as Level from "../level/Level.ts"
import * as Member from "./Member.ts"
import * as Members from "./Members.ts"

/**
 * The version bytes of the records. `plain` is the original format. `raised` is the extended format, which
 * has the fields of later cluster levels.
 */
const plain = 0x01
const raised = 0x02
const joining = 0x03
const widened = 0x03
const configurationKey = Buffer.from([0x00])
const memberPrefix = 0x01
const grantPrefix = 0x02

export const isGrantKey = (key: Uint8Array): boolean => key[0] === grantPrefix

const keyOfGrant = ({ name }: Access.Grant): Buffer =>
  ByteWriter.allocate(1 + name.length)
    .u8(grantPrefix)
    .ascii(name)
    .done()

const keyOf = (id: MemberId): Buffer => ByteWriter.allocate(9).u8(memberPrefix).u64(id).done()

/** Returns the writes that update the stored table from `before` to `after`. */
export function changed(
  groupId: GroupId,
  before: Members.Members,
  after: Members.Members
): ReadonlyArray<Change> {
  const changes: Array<Change> = [
    { key: configurationKey, value: configurationRecord(groupId, after) }
  ]
  for (const id of before.byId.keys()) {
    if (!after.byId.has(id)) changes.push({ key: keyOf(id), value: undefined })
  }
  for (const [id, member] of after.byId) {
    const previous = before.byId.get(id)
    if (previous !== undefined && Member.equals(previous, member)) continue
    changes.push({ key: keyOf(id), value: memberRecord(groupId, member) })
  }
  return [...changes, ...changedAccess(groupId, before.access, after.access)]
}

function changedAccess(
  groupId: GroupId,
  before: Access.Access,
  after: Access.Access
): ReadonlyArray<Change> {
  if (before === after) return []
  const removedGrants = [...before.values()].filter(({ name }) => !after.has(name))
  const newGrants = [...after.values()].filter((grant) => before.get(grant.name) !== grant)
  return [
    ...removedGrants.map((grant) => ({ key: keyOfGrant(grant), value: undefined })),
    ...newGrants.map((grant) => ({ key: keyOfGrant(grant), value: grantRecord(groupId, grant) }))
  ]
}

function grantRecord(groupId: GroupId, grant: Access.Grant): Buffer {
  const identity = identityOf(groupId, keyOfGrant(grant))
  const { seen } = grant
  const grantBytes = 1 + AccessCommand.grantBytesOf(grant)
  if (grant.otherPrefixes !== undefined || grant.past !== undefined) {
    const listBytes = AccessCommand.othersBytesOf(grant) + AccessCommand.pastBytesOf(grant)
    const seenBytes = seen === undefined ? 0 : AccessCommand.seenBytesOf(seen)
    const writer = ByteWriter.allocate(grantBytes + listBytes + 1 + seenBytes).u8(widened)
    AccessCommand.writeOthers(AccessCommand.writeGrant(writer, grant), grant)
    AccessCommand.writePast(writer, grant).u8(Number(seen !== undefined))
    if (seen !== undefined) AccessCommand.writeSeen(writer, seen)
    return Record.encode(identity, writer.done())
  }
  if (seen === undefined) {
    const writer = ByteWriter.allocate(grantBytes).u8(plain)
    return Record.encode(identity, AccessCommand.writeGrant(writer, grant).done())
  }
  const writer = ByteWriter.allocate(grantBytes + AccessCommand.seenBytesOf(seen)).u8(raised)
  AccessCommand.writeSeen(AccessCommand.writeGrant(writer, grant), seen)
  return Record.encode(identity, writer.done())
}

function readGrant(reader: ByteReader): Access.Grant {
  const version = reader.versionUpTo(widened)
  const grant = AccessCommand.readGrant(reader)
  if (version === plain) return grant
  if (version === raised) return { ...grant, seen: AccessCommand.readSeen(reader) }
  const others = AccessCommand.readOthers(reader, 0)
  const past = AccessCommand.readPast(reader, others.otherPrefixes === undefined ? 1 : 0)
  const seen = AccessCommand.readFlag(reader) && { seen: AccessCommand.readSeen(reader) }
  return { ...grant, ...others, ...past, ...seen }
}

/**
 * Decodes the configuration and the level from the first row of the table. This needs no encryption key,
 * because that row is plaintext even in a sealed state file.
 */
export const decodeHead = (
  groupId: GroupId,
  record: Uint8Array
): Result.Result<Pick<Members.Members, "configuration" | "level">, RecordCorrupted> =>
  Record.decodeAs(identityOf(groupId, configurationKey), record, readConfiguration)

/**
 * Decodes the whole table from rows in ascending order. An empty table means that the cluster has not been
 * created yet.
 */
export function decodeTable(
  groupId: GroupId,
  rows: ReadonlyArray<Row>
): Result.Result<Members.Members, RecordCorrupted> {
  const [first, ...others] = rows
  if (first === undefined) return Result.succeed(Members.empty)
  if (!asBuffer(first.key).equals(configurationKey)) return missing(groupId)
  return Result.gen(function* () {
    const { grantCount, ...cluster } = yield* Record.decodeAs(
      identityOf(groupId, first.key),
      first.value,
      readConfiguration
    )
    const byId = new Map<MemberId, Member.Member>()
    const access = new Map<string, Access.Grant>()
    for (const { key, value } of others) {
      if (isGrantKey(key)) {
        const grant = yield* Record.decodeAs(identityOf(groupId, key), value, readGrant)
        if (!keyOfGrant(grant).equals(key)) yield* misplaced(groupId, key)
        access.set(grant.name, grant)
        continue
      }
      const member = yield* Record.decodeAs(identityOf(groupId, key), value, readMember)
      if (!keyOf(member.id).equals(key)) yield* misplaced(groupId, key)
      byId.set(member.id, member)
    }
    const ids = Membership.allMembers(cluster.configuration)
    const isComplete =
      ids.length === byId.size &&
      ids.every((id) => byId.has(id) && id < cluster.nextMemberId) &&
      access.size === grantCount
    return isComplete ? { ...cluster, byId, access } : yield* missing(groupId)
  })
}

const [closed, sealedFromStart] = [1, 2]

const flagsOf = ({ isClosed, isSealedFromStart }: Members.Members): number =>
  (isClosed ? closed : 0) | (isSealedFromStart ? sealedFromStart : 0)

function configurationRecord(groupId: GroupId, members: Members.Members): Buffer {
  const { access, clusterKeyId, configuration, level, nextMemberId } = members
  const levelBytes = level === Level.first ? 0 : 1
  const countBytes = level < Level.clientGrants ? 0 : 2
  const keyIdBytes = level < Level.clusterKeyRenewal ? 0 : 4
  const flagBytes = level < Level.accessStaysClosed ? 0 : 1
  const headBytes = 9 + levelBytes + countBytes + keyIdBytes + flagBytes
  const writer = ByteWriter.allocate(headBytes + MembershipRecord.bytesOf(configuration))
  if (level === Level.first) writer.u8(plain)
  else writer.u8(raised).u8(level)
  if (level >= Level.clientGrants) writer.u16(access.size)
  if (level >= Level.clusterKeyRenewal) writer.u32(clusterKeyId)
  if (level >= Level.accessStaysClosed) writer.u8(flagsOf(members))
  const body = MembershipRecord.write(writer.u64(nextMemberId), configuration).done()
  return Record.encode(identityOf(groupId, configurationKey), body)
}

function readConfiguration(
  reader: ByteReader
): Omit<Members.Members, "access" | "byId"> & { readonly grantCount: number } {
  const isPlain = reader.versionUpTo(raised) === plain
  const level = isPlain ? Level.first : reader.within("u8", Level.first + 1, Level.newest)
  const grantCount = level < Level.clientGrants ? 0 : reader.within("u16", 0, Limits.grantsMax)
  const clusterKeyId = (level < Level.clusterKeyRenewal ? 0 : reader.u32()) as KeyId
  const flags =
    level < Level.accessStaysClosed ? 0 : reader.choice(0, closed | sealedFromStart, "outOfRange")
  const isClosed = (flags & closed) !== 0
  const isSealedFromStart = (flags & sealedFromStart) !== 0
  const nextMemberId = reader.within("u64", 1, Number.MAX_SAFE_INTEGER) as MemberId
  const configuration = MembershipRecord.read(reader)
  const state = { isClosed, isSealedFromStart }
  return { ...state, level, grantCount, clusterKeyId, nextMemberId, configuration }
}

function memberRecord(groupId: GroupId, member: Member.Member): Buffer {
  const identity = identityOf(groupId, keyOf(member.id))
  const writer = ByteWriter.allocate(1 + Member.bytesOf(member)).u8(Member.versionOf(member))
  return Record.encode(identity, Member.write(writer, member).done())
}

function readMember(reader: ByteReader): Member.Member {
  return Member.readVersion(reader, reader.versionUpTo(joining))
}

/** Returns the error for a record whose content does not match the table key that it is stored under. */
const misplaced = (groupId: GroupId, key: Uint8Array) =>
  Record.corrupted(identityOf(groupId, key), "malformed")

const missing = (groupId: GroupId) => Record.corrupted({ label: "members", groupId }, "missing")

const identityOf = (groupId: GroupId, key: Uint8Array): Record.Identity => ({
  label: `members/${asBuffer(key).toString("hex")}`,
  groupId
})
