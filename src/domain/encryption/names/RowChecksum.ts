/**
 * The checksums of a row of `kv`, `history` or `leases`, in the state formats 3 and 4 (SPEC §8).
 *
 * Shape, with sizes in bytes: `head(4) ‖ body(4) ‖ length(4) ‖ value`. `head` is the CRC-32 of
 * `table(1) ‖ length(4) ‖ stored key ‖ the value's header`. `body` continues that CRC over the rest of the
 * value. A header can therefore be verified alone, and a key with a damaged body can still be overwritten.
 *
 * In a sealed file the stored key is the row id, because a CRC of the name would confirm a guessed name.
 * Proof: `RowChecksum.test.ts`.
 */
import { crc32 } from "node:zlib"
import { asBuffer } from "../../base/bytes/ByteReader.ts"
import { RecordCorrupted } from "../../base/bytes/Errors.ts"
import type { GroupId } from "../../Ids.ts"
import type { Row, Table } from "../../storage/StateTransaction.ts"
import * as Value from "../../store/kv/Value.ts"
import { prefixOf, type StoredChange, type StoredReader, type StoredTable } from "./StoredRows.ts"

export const overheadBytes = 12
const bodyAt = 4
const lengthAt = 8

/** Returns the change as it is stored. The rows of other tables have checksums or tags of their own. */
export function added(change: StoredChange): StoredChange {
  const { key, table } = change
  if (prefixOf(table) === 0 || change.value === undefined) return change
  const { value } = change
  const stored = Buffer.allocUnsafe(overheadBytes + value.length)
  stored.writeUInt32BE(value.length, lengthAt)
  stored.set(value, overheadBytes)
  const head = headOf(table, key, stored)
  stored.writeUInt32BE(head, 0)
  stored.writeUInt32BE(bodyOf(stored, head), bodyAt)
  return { table, key, value: stored }
}

/** Verifies a whole stored row, and returns it without its checksums. */
export function verified(table: StoredTable, row: Row): Row {
  const { key } = row
  const stored = asBuffer(row.value)
  const value = stored.subarray(overheadBytes)
  if (!hasSoundHead(table, row) || stored.readUInt32BE(lengthAt) !== value.length) {
    return { key, value, damage: "head" }
  }
  const isSound = stored.readUInt32BE(bodyAt) === bodyOf(stored, stored.readUInt32BE(0))
  return isSound ? { key, value } : { key, value, damage: "body" }
}

/** The stored row may be cut off after the value's header. */
export function hasSoundHead(table: StoredTable, { key, value }: Row): boolean {
  const stored = asBuffer(value)
  return stored.length >= overheadBytes && stored.readUInt32BE(0) === headOf(table, key, stored)
}

/** Reads and verifies one row. With `bytesMax`, it reads only that much, and verifies only the head. */
export function read(
  stored: StoredReader,
  table: Table,
  key: Uint8Array,
  bytesMax?: number
): Row | undefined {
  const isWhole = bytesMax === undefined
  const storedBytesMax = isWhole
    ? undefined
    : overheadBytes + Math.max(bytesMax, Value.headerBytesMax)
  const value = stored.get(table, key, storedBytesMax)
  if (value === undefined) return undefined
  if (isWhole) return verified(table, { key, value })
  const row = { key, value: value.subarray(overheadBytes, overheadBytes + bytesMax) }
  return hasSoundHead(table, { key, value }) ? row : { ...row, damage: "head" }
}

/**
 * Removes the checksums, for the audit. A damaged row has an empty value, which no decoder accepts. A range's
 * byte limit counts the stored bytes.
 */
export const stripped = (stored: StoredReader): StoredReader => ({
  get: (table, key) => {
    const value = stored.get(table, key)
    return value && strippedRow(table, { key, value }).value
  },
  range: (table, range) => stored.range(table, range).map((row) => strippedRow(table, row))
})

function strippedRow(table: StoredTable, stored: Row): Row {
  const row = prefixOf(table) === 0 ? stored : verified(table, stored)
  return row.damage === undefined ? row : { ...row, value: new Uint8Array(0) }
}

/** The error names only the table, because it is logged. */
export const mismatch = (table: Table, groupId: GroupId): RecordCorrupted =>
  new RecordCorrupted({ record: table, groupId, reason: "checksumMismatch" })

const headerEndIn = (stored: Buffer): number =>
  Math.min(stored.length, overheadBytes + Value.headerBytesFor(stored[overheadBytes] ?? 0))

function headOf(table: StoredTable, key: Uint8Array, stored: Buffer): number {
  const end = headerEndIn(stored)
  const input = Buffer.allocUnsafe(1 + key.length + end - lengthAt)
  input[0] = prefixOf(table)
  input.writeUInt32BE(stored.readUInt32BE(lengthAt), 1)
  input.set(key, 5)
  stored.copy(input, 5 + key.length, overheadBytes, end)
  return crc32(input)
}

function bodyOf(stored: Buffer, head: number): number {
  const from = headerEndIn(stored)
  return from === stored.length ? head : crc32(stored.subarray(from), head)
}
