/**
 * Encodes a log entry as it is stored in the log's `entries` table (SPEC §8).
 *
 * The entry's index and group are not stored in the record. The index is the table key, and each group has
 * its own file. The checksum nevertheless covers the index and the group, so a record that ends up at another
 * index or in another group is detected as corrupt. Damage is never read as the end of the log, or as a
 * different entry.
 * Proof: `EntryRecord.test.ts` (every flipped bit, every wrong index).
 *
 * Shape: `term(8) ‖ kind(1) ‖ data ‖ checksum(4)`. Numbers in parentheses are sizes in bytes.
 * - `kind` is 1 for normal, 2 for noop, 3 for membership and 4 for registration.
 * - `checksum` is the CRC-32 of `"sealog/entry" ‖ groupId(2) ‖ index(8) ‖ term ‖ kind ‖ data`.
 */
import { crc32 } from "node:zlib"
import * as Result from "effect/Result"
import { asBuffer } from "../../base/bytes/ByteReader.ts"
import { ByteWriter } from "../../base/bytes/ByteWriter.ts"
import type { GroupId, LogIndex, Term } from "../../Ids.ts"
import { invariant } from "../../Invariant.ts"
import type { Entry, EntryKind } from "../raft/Entry.ts"
import { LogCorrupted } from "./Errors.ts"

/** The size of a record without the entry's data. */
export const overheadBytes = 13

const headerBytes = 9
const checksumBytes = 4
/** In the order of their codes, which begin at 1. A log in a database stores the same codes. */
export const kinds = ["normal", "noop", "membership", "registration"] as const
const labelChecksum = crc32("sealog/entry")

/** Copies the entry's data into a record, with one allocation. */
export function encode(groupId: GroupId, entry: Entry): Buffer {
  invariant(entry.term >= 1 && entry.index >= 1, "an entry has a term and an index of at least 1")
  const size = overheadBytes + entry.data.length
  const record = Buffer.allocUnsafe(size)
  ByteWriter.within(record, 0, size - checksumBytes)
    .u64(entry.term)
    .u8(codeOf(entry.kind))
    .bytes(entry.data)
    .done()
  record.writeUInt32BE(checksumOf(groupId, entry.index, record), size - checksumBytes)
  return record
}

/** Decodes the record stored at `index`. The entry's data is a view of `record`. */
export function decode(
  groupId: GroupId,
  index: LogIndex,
  record: Uint8Array
): Result.Result<Entry, LogCorrupted> {
  if (record.length < overheadBytes) return corrupted(groupId, index, "truncated")
  const bytes = asBuffer(record)
  const end = bytes.length - checksumBytes
  if (bytes.readUInt32BE(end) !== checksumOf(groupId, index, bytes)) {
    return corrupted(groupId, index, "checksumMismatch")
  }
  const kind = kinds[bytes[8]! - 1]
  if (kind === undefined) return corrupted(groupId, index, "badKind")
  const termHigh = bytes.readUInt32BE(0)
  const term = (termHigh * 2 ** 32 + bytes.readUInt32BE(4)) as Term
  if (termHigh > 0x1f_ffff || term === 0) return corrupted(groupId, index, "outOfRange")
  return Result.succeed({ term, index, kind, data: bytes.subarray(headerBytes, end) })
}

export const codeOf = (kind: EntryKind): number => kinds.indexOf(kind) + 1

function checksumOf(groupId: GroupId, index: LogIndex, record: Buffer): number {
  const place = ByteWriter.allocate(10).u16(groupId).u64(index).done()
  const content = record.subarray(0, record.length - checksumBytes)
  return crc32(content, crc32(place, labelChecksum))
}

const corrupted = (groupId: GroupId, index: LogIndex, reason: LogCorrupted["reason"]) =>
  Result.fail(new LogCorrupted({ groupId, index, reason }))
