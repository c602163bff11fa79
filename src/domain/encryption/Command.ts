/**
 * The commands that change the replicated encryption state: the payloads with opcodes `0x04` (bootstrap)
 * and `0x05` (key lifecycle) (SPEC §7).
 *
 * The commands carry data keys only in wrapped form, never as plaintext. Key ids are never 0. An unknown
 * opcode or sub-tag means that a newer release wrote the command, so decoding fails with `UnknownOpcode`
 * instead of `Malformed`. Proof: `Command.test.ts`.
 *
 * The list below shows the opcode and sub-tag of each command, and then the fields that follow them. Numbers
 * in parentheses are sizes in bytes. A *delivery* is one wrapped data key: `keyId(4) ‖ length(2) ‖ wrapped`.
 * - `0x04` bootstrap: storage delivery ‖ raft delivery ‖ `count(2)` ‖ writers (see {@link WriterIdentity})
 * - `0x05 0x01` rotate: `purpose(1) ‖ replaces(4)` ‖ delivery. `purpose` is 1 for storage and 2 for raft.
 * - `0x05 0x02` rewrap: `count(2)` ‖ deliveries
 * - `0x05 0x03` retire, `0x05 0x04` enable-storage-envelope, `0x05 0x05` enable-raft-envelope: `keyId(4)`
 * - `0x05 0x06` rotate: `since(8)` ‖ the fields of `0x05 0x01`
 * - `0x05 0x07` rewrap: `since(8)` ‖ the fields of `0x05 0x02`
 *
 * `since` is the log index of the latest rewrap. After the first rewrap, the two forms with `since` are used
 * instead of `0x05 0x01` and `0x05 0x02`.
 */
import * as Result from "effect/Result"
import { ByteReader, type Decoded } from "../base/bytes/ByteReader.ts"
import { ByteWriter } from "../base/bytes/ByteWriter.ts"
import type { Malformed } from "../base/bytes/Errors.ts"
import { UnknownOpcode } from "../base/bytes/Errors.ts"
import type { KeyId, LogIndex } from "../Ids.ts"
import { invariant } from "../Invariant.ts"
import * as Limits from "../Limits.ts"
import { type KeyPurpose, purposeByte } from "./DataKey.ts"
import * as WriterIdentity from "./WriterIdentity.ts"

/**
 * Protects a command against a concurrent change of KEKs. Each change of KEKs is logged as a `Rewrap`
 * command. When the leader proposes the protected command, it sets `since` to the log index of the last
 * applied `Rewrap`, if there is one. The protected command is refused if a newer `Rewrap` is applied first.
 */
interface Since {
  readonly since?: LogIndex
}

/** A wrapped data key that the log delivers to every replica. */
export interface KeyDelivery {
  readonly keyId: KeyId
  /**
   * The data key in wrapped form, 1 to 1,024 bytes long. The length is 61 bytes if the key is wrapped
   * directly under one local KEK.
   */
  readonly wrapped: Uint8Array
}

/**
 * Adds the cluster's first data keys, and gives each member the writer id that it needs to encrypt entries.
 */
export interface Bootstrap {
  readonly _tag: "Bootstrap"
  /** The first key for stored values. */
  readonly storage: KeyDelivery
  /** The first key for log entries. */
  readonly raft: KeyDelivery
  /** The members that get a writer id. */
  readonly writers: ReadonlyArray<WriterIdentity.WriterIdentity>
}

/**
 * Makes a new data key active. The old key is kept for reading. The command includes the id of the old key,
 * so a retry cannot cause a second rotation.
 */
export interface Rotate extends KeyDelivery, Since {
  readonly _tag: "Rotate"
  /** Whether the storage key or the raft key is replaced. */
  readonly purpose: KeyPurpose
  /** The key to replace. The command takes effect only if this is still the active key for `purpose`. */
  readonly replaces: KeyId
}

/** Wraps every data key again, for a different set of KEKs. The new copies replace the old copies. */
export interface Rewrap extends Since {
  readonly _tag: "Rewrap"
  /** Every current data key, in its new wrapping. */
  readonly keys: ReadonlyArray<KeyDelivery>
}

/** Removes a data key that is no longer needed. */
export interface Retire {
  readonly _tag: "Retire"
  /** The key to remove. It must not be active. */
  readonly keyId: KeyId
}

/**
 * Moves the cluster from phase 0 to phase 1. After this entry, new values are sealed under the storage key
 * `storageKeyId`.
 */
export interface EnableStorageEnvelope {
  readonly _tag: "EnableStorageEnvelope"
  /** The command takes effect only if this is the active storage key. */
  readonly storageKeyId: KeyId
}

/**
 * The cutover marker, which moves the cluster from phase 1 to phase 2. Every later entry is sealed. The
 * marker takes effect only if `raftKeyId` is still the active raft key.
 */
export interface EnableRaftEnvelope {
  readonly _tag: "EnableRaftEnvelope"
  /** The raft key that was active when the marker was proposed. */
  readonly raftKeyId: KeyId
}

/** A command that changes the encryption state. `SidecarState.apply` applies it. */
export type Command =
  | Bootstrap
  | Rotate
  | Rewrap
  | Retire
  | EnableStorageEnvelope
  | EnableRaftEnvelope

/** The first byte of a payload that is one of these commands. */
export const opcodes = { bootstrap: 0x04, keyLifecycle: 0x05 } as const
const subTags = {
  rotate: 1,
  rewrap: 2,
  retire: 3,
  enableStorageEnvelope: 4,
  enableRaftEnvelope: 5,
  rotateSince: 6,
  rewrapSince: 7
} as const

/** The minimum encoded size of a `KeyDelivery`: a key id, a length, and one byte of wrapped key. */
const deliveryBytesMin = 7

/** Encodes a command. Throws on a bug in the caller: a key id of 0, or a wrapped key of invalid size. */
export function encode(command: Command): Buffer {
  const writer = ByteWriter.allocate(bytesOf(command))
  switch (command._tag) {
    case "Bootstrap": {
      writer.u8(opcodes.bootstrap)
      writeDelivery(writer, command.storage)
      writeDelivery(writer, command.raft)
      writer.u16(command.writers.length)
      for (const identity of command.writers) WriterIdentity.write(writer, identity)
      return writer.done()
    }
    case "Rotate":
      lifecycleSince(writer, subTags.rotate, command).u8(purposeByte(command.purpose))
      return writeDelivery(writeKeyId(writer, command.replaces), command).done()
    case "Rewrap":
      lifecycleSince(writer, subTags.rewrap, command).u16(command.keys.length)
      for (const delivery of command.keys) writeDelivery(writer, delivery)
      return writer.done()
    case "Retire":
      return writeKeyId(lifecycle(writer, subTags.retire), command.keyId).done()
    case "EnableStorageEnvelope":
      lifecycle(writer, subTags.enableStorageEnvelope)
      return writeKeyId(writer, command.storageKeyId).done()
    case "EnableRaftEnvelope":
      lifecycle(writer, subTags.enableRaftEnvelope)
      return writeKeyId(writer, command.raftKeyId).done()
  }
}

/**
 * Decodes a payload whose first byte is listed in {@link opcodes}. The wrapped keys in the result are views
 * of the payload, not copies.
 */
export function decode(payload: Uint8Array): Result.Result<Command, Malformed | UnknownOpcode> {
  const reader = new ByteReader("encryption command", payload)
  const opcode = reader.u8()
  if (opcode === opcodes.bootstrap) return decodeBootstrap(reader)
  if (opcode === opcodes.keyLifecycle) return decodeLifecycle(reader)
  return payload.length === 0
    ? reader.refused("truncated")
    : Result.fail(new UnknownOpcode({ opcode }))
}

/**
 * Returns true if this plaintext payload is a cutover marker. The function checks only the first two bytes,
 * and does not decrypt, so its result means nothing for a sealed payload. Use the index of the log entry to
 * tell whether a payload is sealed (SPEC §11).
 */
export const isEnableRaftEnvelope = (payload: Uint8Array): boolean =>
  payload[0] === opcodes.keyLifecycle && payload[1] === subTags.enableRaftEnvelope

function decodeBootstrap(reader: ByteReader): Decoded<Command> {
  const storage = readDelivery(reader)
  const raft = readDelivery(reader)
  const count = reader.count("u16", WriterIdentity.bytesMin)
  const writers: Array<WriterIdentity.WriterIdentity> = []
  for (let read = 0; read < count; read++) writers.push(WriterIdentity.read(reader))
  return reader.end({ _tag: "Bootstrap", storage, raft, writers })
}

function decodeLifecycle(reader: ByteReader): Result.Result<Command, Malformed | UnknownOpcode> {
  if (reader.remaining === 0) return reader.refused("truncated")
  const subTag = reader.u8()
  switch (subTag) {
    case subTags.rotateSince:
    case subTags.rotate: {
      const since = subTag === subTags.rotateSince ? readSince(reader) : {}
      const purpose = reader.choice(1, 2, "unknownTag") === 1 ? "storage" : "raft"
      const replaces = readKeyId(reader)
      return reader.end({ _tag: "Rotate", ...since, purpose, replaces, ...readDelivery(reader) })
    }
    case subTags.rewrapSince:
    case subTags.rewrap: {
      const since = subTag === subTags.rewrapSince ? readSince(reader) : {}
      const count = reader.count("u16", deliveryBytesMin)
      const keys: Array<KeyDelivery> = []
      for (let read = 0; read < count; read++) keys.push(readDelivery(reader))
      return reader.end({ _tag: "Rewrap", ...since, keys })
    }
    case subTags.retire:
      return reader.end({ _tag: "Retire", keyId: readKeyId(reader) })
    case subTags.enableStorageEnvelope:
      return reader.end({ _tag: "EnableStorageEnvelope", storageKeyId: readKeyId(reader) })
    case subTags.enableRaftEnvelope:
      return reader.end({ _tag: "EnableRaftEnvelope", raftKeyId: readKeyId(reader) })
    default:
      return Result.fail(new UnknownOpcode({ opcode: opcodes.keyLifecycle, subTag }))
  }
}

function bytesOf(command: Command): number {
  switch (command._tag) {
    case "Bootstrap": {
      const { raft, storage, writers } = command
      let bytes = 3 + deliveryBytesOf(storage) + deliveryBytesOf(raft)
      for (const identity of writers) bytes += WriterIdentity.bytesOf(identity)
      return bytes
    }
    case "Rotate":
      return 7 + sinceBytesOf(command) + deliveryBytesOf(command)
    case "Rewrap": {
      let bytes = 4 + sinceBytesOf(command)
      for (const delivery of command.keys) bytes += deliveryBytesOf(delivery)
      return bytes
    }
    case "Retire":
    case "EnableStorageEnvelope":
    case "EnableRaftEnvelope":
      return 6
  }
}

const lifecycle = (writer: ByteWriter, subTag: number): ByteWriter =>
  writer.u8(opcodes.keyLifecycle).u8(subTag)

const sinceBytesOf = ({ since }: Since): number => (since === undefined ? 0 : 8)

const lifecycleSince = (
  writer: ByteWriter,
  subTag: typeof subTags.rotate | typeof subTags.rewrap,
  { since }: Since
): ByteWriter => {
  if (since === undefined) return lifecycle(writer, subTag)
  const other = subTag === subTags.rotate ? subTags.rotateSince : subTags.rewrapSince
  return lifecycle(writer, other).u64(since)
}

const readSince = (reader: ByteReader): Since => ({
  since: reader.within("u64", 1, Number.MAX_SAFE_INTEGER) as LogIndex
})

function writeKeyId(writer: ByteWriter, keyId: KeyId): ByteWriter {
  invariant(keyId !== 0, "key id 0 means no key")
  return writer.u32(keyId)
}

const readKeyId = (reader: ByteReader): KeyId => reader.within("u32", 1, 0xffffffff) as KeyId

const deliveryBytesOf = ({ wrapped }: KeyDelivery): number => 6 + wrapped.length

function writeDelivery(writer: ByteWriter, { keyId, wrapped }: KeyDelivery): ByteWriter {
  const isWithin = wrapped.length >= 1 && wrapped.length <= Limits.wrappedDekBytesMax
  invariant(isWithin, "a wrapped data key is within its limits")
  return writeKeyId(writer, keyId).u16(wrapped.length).bytes(wrapped)
}

function readDelivery(reader: ByteReader): KeyDelivery {
  const keyId = readKeyId(reader)
  return { keyId, wrapped: reader.block("u16", 1, Limits.wrappedDekBytesMax) }
}
