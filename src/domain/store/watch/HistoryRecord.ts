/**
 * The stored form of the watch history (SPEC §8, §22). Each change is a row in the table `history`. A
 * separate record says how far back the rows reach.
 *
 * A row holds an exact copy of the value as it was stored, so an encrypted value stays encrypted. The history
 * needs no encryption of its own. Proof: `History.test.ts`.
 *
 * Layouts (the numbers in parentheses are sizes in bytes):
 * - a row: `revision(8) ‖ key` → the stored value, or `0xff` if the key was removed
 * - the record, in the table `sidecar`: `version 0x01 ‖ oldest(8) ‖ since(8) ‖ bytes(8) ‖ bytesMax(8) ‖
 *   askedIndex(8)`
 */
import * as Result from "effect/Result"
import { asBuffer } from "../../base/bytes/ByteReader.ts"
import { ByteWriter } from "../../base/bytes/ByteWriter.ts"
import type { RecordCorrupted } from "../../base/bytes/Errors.ts"
import * as Record from "../../base/bytes/Record.ts"
import * as Envelope from "../../encryption/Envelope.ts"
import type { GroupId, LogIndex, Revision } from "../../Ids.ts"
import * as Limits from "../../Limits.ts"
import type { Row } from "../../storage/StateTransaction.ts"
import * as Value from "../kv/Value.ts"

export interface History {
  /** A lower bound on the revisions of the stored rows. Trimming starts here. */
  readonly oldest: Revision
  /** The history is complete from this revision on. Any older rows are leftovers that wait to be trimmed. */
  readonly since: Revision
  /** The size of the history: the sum of {@link costOf} over its rows. */
  readonly bytes: number
  /** Above this limit, the oldest revisions are dropped. 0 means that the history is disabled. */
  readonly bytesMax: number
  /** The log index of the last `KeepHistory` entry. */
  readonly askedIndex: LogIndex
}

const version = 0x01
const revisionBytes = 8

/** The record's key in the table `sidecar`. */
export const key: Uint8Array = Buffer.from([3])

const identityOf = (groupId: GroupId): Record.Identity => ({ label: "sidecar/history", groupId })

export function encode(groupId: GroupId, history: History): Buffer {
  const { askedIndex, bytes, bytesMax, oldest, since } = history
  const body = ByteWriter.allocate(41).u8(version).u64(oldest).u64(since).u64(bytes)
  return Record.encode(identityOf(groupId), body.u64(bytesMax).u64(askedIndex).done())
}

export const decode = (
  groupId: GroupId,
  record: Uint8Array
): Result.Result<History, RecordCorrupted> =>
  Record.decodeAs(identityOf(groupId), record, (reader) => {
    reader.version(version)
    const oldest = reader.within("u64", 1, Limits.revisionMax + 1) as Revision
    const since = reader.within("u64", oldest, Limits.revisionMax + 1) as Revision
    const bytes = reader.u64()
    const bytesMax = reader.u64()
    return { oldest, since, bytes, bytesMax, askedIndex: reader.u64() as LogIndex }
  })

/** The row value that marks a removed key. */
export const removal: Uint8Array = Buffer.of(0xff)
export const isRemoval = (value: Uint8Array): boolean => value.length === 1 && value[0] === 0xff

export const rowKeyOf = (revision: Revision, key: Uint8Array): Buffer =>
  ByteWriter.allocate(revisionBytes + key.length)
    .u64(revision)
    .bytes(key)
    .done()

/** Returns the table key at which the rows of this revision start. */
export const from = (revision: Revision): Buffer =>
  ByteWriter.allocate(revisionBytes).u64(revision).done()

export const revisionOf = ({ key }: Pick<Row, "key">): Revision =>
  (asBuffer(key).readUInt32BE(0) * 2 ** 32 + asBuffer(key).readUInt32BE(4)) as Revision

/** Returns the user's key: the row's key without its revision prefix. The bytes are not copied. */
export const keyOf = ({ key }: Pick<Row, "key">): Uint8Array => key.subarray(revisionBytes)

/** The approximate number of bytes that a row takes besides its key and value. */
const overheadBytes = 48

/**
 * Returns the size of a row in bytes, as measured for the history's size limit. All replicas must compute the
 * same size, so that they trim the same rows. The size excludes the overhead of encryption, because one
 * replica may have a damaged value that it could not encrypt.
 */
export function costOf(key: Uint8Array, stored: Uint8Array): number {
  const cost = overheadBytes + key.length
  if (isRemoval(stored)) return cost
  const value = Result.getOrUndefined(Value.decode(stored))
  if (value === undefined) return cost
  const { bytes, isSealed } = value
  return cost + Math.max(0, bytes.length - (isSealed ? Envelope.overheadBytes : 0))
}
