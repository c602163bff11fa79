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
 * - command that grants access: `0x08 ‖ 0x01 ‖ grant`
 * - command that revokes access: `0x08 ‖ 0x02 ‖ nameLength(1) ‖ name`
 * - command that derives the cluster key from a DEK: `0x08 ‖ 0x03 ‖ keyId(4)`
 * - command that records a client's use of a cluster key: `0x08 ‖ 0x04 ‖ pin(32) ‖ keyId(4) ‖ day(4)`
 * - command that ends access control: `0x08 ‖ 0x05`
 */
import { ByteReader, type Decoded } from "../bytes/ByteReader.ts"
import { ByteWriter } from "../bytes/ByteWriter.ts"
import { type KeyId, namePattern, type Pin } from "../Ids.ts"
import * as Limits from "../Limits.ts"
import { type AccessCommand, type Grant, roles } from "./Access.ts"
import type { SeenKey, UsedClusterKeys } from "./UsedClusterKeys.ts"

export const opcode = 0x08
const subTags = { grant: 1, revoke: 2, renew: 3, seen: 4, open: 5 } as const
const nameBytesMax = 64

/** Returns false for a sub-tag that only a later release knows. */
export const isKnown = (subTag: number): boolean =>
  subTag >= subTags.grant && subTag <= subTags.open

export const grantBytesOf = ({ name, prefix }: Grant): number =>
  1 + name.length + 3 + prefix.length + 32

export const writeGrant = (writer: ByteWriter, { name, pin, prefix, role }: Grant): ByteWriter =>
  writer
    .u8(name.length)
    .ascii(name)
    .u8(roles.indexOf(role))
    .u16(prefix.length)
    .bytes(prefix)
    .hex256(pin)

const readName = (reader: ByteReader): string => {
  const name = reader.block("u8", 1, nameBytesMax).toString("latin1")
  if (!reader.isRefused && !namePattern.test(name)) reader.refuse("outOfRange")
  return name
}

/** Copies the prefix, so the grant does not keep the reader's buffer alive. */
export function readGrant(reader: ByteReader): Grant {
  const name = readName(reader)
  const role = roles[reader.choice(0, roles.length - 1, "outOfRange")]!
  const prefix = Buffer.from(reader.block("u16", 0, Limits.keyBytesMax))
  return { name, role, prefix, pin: reader.hex256() as Pin }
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
    const writer = ByteWriter.allocate(2 + grantBytesOf(command.grant))
      .u8(opcode)
      .u8(subTags.grant)
    return writeGrant(writer, command.grant).done()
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
  switch (reader.choice(subTags.grant, subTags.open, "unknownTag")) {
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
