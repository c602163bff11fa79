/**
 * The encoding of access control: commands in the log, and grants as rows of the state (SPEC §7, §8).
 *
 * Proof: `Access.test.ts`.
 *
 * Layouts (numbers in parentheses are sizes in bytes):
 * - grant: `nameLength(1) ‖ name ‖ role(1) ‖ prefixLength(2) ‖ prefix ‖ pin(32)`. The role is 0 for
 *   `metrics`, 1 for `read`, 2 for `write`, 3 for `admin` and 4 for `backup`.
 * - the cluster keys that the client has used, stored after its grant: `count(2)`, then `keyId(4) ‖ day(4)`
 *   for each key, ascending
 * - other prefixes: `count(1)`, then `isReadOnly(1) ‖ prefixLength(2) ‖ prefix` for each
 * - readable past: `count(1)`, then `since(8) ‖ prefixLength(2) ‖ prefix` for each
 * - command that grants access: `0x08 ‖ 0x01 ‖ grant`
 * - command that revokes access: `0x08 ‖ 0x02 ‖ nameLength(1) ‖ name`
 * - command that derives the cluster key from a DEK: `0x08 ‖ 0x03 ‖ keyId(4)`
 * - command that records a client's use of a cluster key: `0x08 ‖ 0x04 ‖ pin(32) ‖ keyId(4) ‖ day(4)`
 * - command that ends access control: `0x08 ‖ 0x05`
 * - command that grants several prefixes: `0x08 ‖ 0x06 ‖ grant ‖ other prefixes`
 * - command that changes rights: `0x08 ‖ 0x07 ‖ nameLength(1) ‖ name ‖ role(1) ‖ prefixLength(2) ‖ prefix ‖
 *   other prefixes ‖ hidesPast(1)`
 */
import { ByteReader, type Decoded } from "../../base/bytes/ByteReader.ts"
import { ByteWriter } from "../../base/bytes/ByteWriter.ts"
import { type KeyId, namePattern, type Pin, type Revision } from "../../Ids.ts"
import * as Limits from "../../Limits.ts"
import { type AccessCommand, type Grant, type Rights, roles } from "./Access.ts"
import type { SeenKey, UsedClusterKeys } from "./UsedClusterKeys.ts"

export const opcode = 0x08
const subTags = {
  grant: 1,
  revoke: 2,
  renew: 3,
  seen: 4,
  open: 5,
  grantSeveral: 6,
  change: 7
} as const
const nameBytesMax = 64

/** Returns false for a sub-tag that only a later release knows. */
export const isKnown = (subTag: number): boolean =>
  subTag >= subTags.grant && subTag <= subTags.change

export const grantBytesOf = ({ name, prefix }: Grant): number =>
  1 + name.length + 3 + prefix.length + 32

const writeHead = (writer: ByteWriter, name: string, { prefix, role }: Rights): ByteWriter =>
  writer.u8(name.length).ascii(name).u8(roles.indexOf(role)).u16(prefix.length).bytes(prefix)

/** Writes only the first prefix. */
export const writeGrant = (writer: ByteWriter, grant: Grant): ByteWriter =>
  writeHead(writer, grant.name, grant).hex256(grant.pin)

const readName = (reader: ByteReader): string => {
  const name = reader.block("u8", 1, nameBytesMax).toString("latin1")
  if (!reader.isRefused && !namePattern.test(name)) reader.refuse("outOfRange")
  return name
}

const readRole = (reader: ByteReader) => roles[reader.choice(0, roles.length - 1, "outOfRange")]!

export const readFlag = (reader: ByteReader): boolean => reader.choice(0, 1, "outOfRange") === 1

/** Copies the prefix, so the grant does not keep the reader's buffer alive. */
const readPrefix = (reader: ByteReader): Buffer =>
  Buffer.from(reader.block("u16", 0, Limits.keyBytesMax))

export const readGrant = (reader: ByteReader): Grant => ({
  name: readName(reader),
  role: readRole(reader),
  prefix: readPrefix(reader),
  pin: reader.hex256() as Pin
})

export const othersBytesOf = ({ otherPrefixes = [] }: Rights): number =>
  otherPrefixes.reduce((bytes, { prefix }) => bytes + 3 + prefix.length, 1)

export function writeOthers(writer: ByteWriter, { otherPrefixes = [] }: Rights): ByteWriter {
  writer.u8(otherPrefixes.length)
  for (const { isReadOnly, prefix } of otherPrefixes)
    writer.u8(Number(isReadOnly)).u16(prefix.length).bytes(prefix)
  return writer
}

export function readOthers(reader: ByteReader, countMin: number): Pick<Rights, "otherPrefixes"> {
  const length = reader.within("u8", countMin, Limits.grantPrefixesMax - 1)
  const readOne = () => ({ isReadOnly: readFlag(reader), prefix: readPrefix(reader) })
  return length === 0 ? {} : { otherPrefixes: Array.from({ length }, readOne) }
}

export const pastBytesOf = ({ past = [] }: Grant): number =>
  past.reduce((bytes, { prefix }) => bytes + 10 + prefix.length, 1)

export function writePast(writer: ByteWriter, { past = [] }: Grant): ByteWriter {
  writer.u8(past.length)
  for (const { prefix, since } of past) writer.u64(since).u16(prefix.length).bytes(prefix)
  return writer
}

export function readPast(reader: ByteReader, countMin: number): Pick<Grant, "past"> {
  const length = reader.within("u8", countMin, 2 * Limits.grantPrefixesMax)
  const readOne = () => ({
    since: reader.within("u64", 0, Number.MAX_SAFE_INTEGER) as Revision,
    prefix: readPrefix(reader)
  })
  return length === 0 ? {} : { past: Array.from({ length }, readOne) }
}

const seenKeyBytes = 8

export const seenBytesOf = (seenKeys: UsedClusterKeys): number => 2 + seenKeyBytes * seenKeys.length

export function writeSeen(writer: ByteWriter, seenKeys: UsedClusterKeys): ByteWriter {
  writer.u16(seenKeys.length)
  for (const { day, keyId } of seenKeys) writer.u32(keyId).u32(day)
  return writer
}

export function readSeen(reader: ByteReader): UsedClusterKeys {
  const seenKeys: Array<SeenKey> = []
  const count = reader.count("u16", seenKeyBytes)
  for (let at = 0; at < count; at++) {
    const keyId = reader.within("u32", (seenKeys.at(-1)?.keyId ?? -1) + 1, 0xffffffff) as KeyId
    seenKeys.push({ keyId, day: reader.u32() })
  }
  return seenKeys
}

export function encode(command: AccessCommand): Buffer {
  if (command._tag === "GrantAccess") {
    const { grant } = command
    const isPlain = grant.otherPrefixes === undefined
    const writer = ByteWriter.allocate(
      2 + grantBytesOf(grant) + (isPlain ? 0 : othersBytesOf(grant))
    )
    writeGrant(writer.u8(opcode).u8(isPlain ? subTags.grant : subTags.grantSeveral), grant)
    return (isPlain ? writer : writeOthers(writer, grant)).done()
  }
  if (command._tag === "ChangeAccess") {
    const { hidesPast, name, rights } = command
    const writer = ByteWriter.allocate(
      7 + name.length + rights.prefix.length + othersBytesOf(rights)
    )
    writeHead(writer.u8(opcode).u8(subTags.change), name, rights)
    return writeOthers(writer, rights).u8(Number(hidesPast)).done()
  }
  if (command._tag === "RenewClusterKey") {
    return ByteWriter.allocate(6).u8(opcode).u8(subTags.renew).u32(command.keyId).done()
  }
  if (command._tag === "ClusterKeySeen") {
    const { day, keyId, pin } = command
    const writer = ByteWriter.allocate(34 + seenKeyBytes)
      .u8(opcode)
      .u8(subTags.seen)
    return writer.hex256(pin).u32(keyId).u32(day).done()
  }
  if (command._tag === "OpenAccess") return Buffer.of(opcode, subTags.open)
  const { name } = command
  return ByteWriter.allocate(3 + name.length)
    .u8(opcode)
    .u8(subTags.revoke)
    .u8(name.length)
    .ascii(name)
    .done()
}

export function decode(body: Uint8Array): Decoded<AccessCommand> {
  const reader = new ByteReader("access command", body)
  reader.choice(opcode, opcode, "unknownTag")
  switch (reader.choice(subTags.grant, subTags.change, "unknownTag")) {
    case subTags.grantSeveral:
      return reader.end({
        _tag: "GrantAccess",
        grant: { ...readGrant(reader), ...readOthers(reader, 1) }
      })
    case subTags.change:
      return reader.end({
        _tag: "ChangeAccess",
        name: readName(reader),
        rights: { role: readRole(reader), prefix: readPrefix(reader), ...readOthers(reader, 0) },
        hidesPast: readFlag(reader)
      })
    case subTags.grant:
      return reader.end({ _tag: "GrantAccess", grant: readGrant(reader) })
    case subTags.revoke:
      return reader.end({ _tag: "RevokeAccess", name: readName(reader) })
    case subTags.open:
      return reader.end({ _tag: "OpenAccess" })
    case subTags.seen:
      return reader.end({
        _tag: "ClusterKeySeen",
        pin: reader.hex256() as Pin,
        keyId: reader.u32() as KeyId,
        day: reader.within("u32", 1, 0xffffffff)
      })
    default:
      return reader.end({
        _tag: "RenewClusterKey",
        keyId: reader.within("u32", 1, 0xffffffff) as KeyId
      })
  }
}
