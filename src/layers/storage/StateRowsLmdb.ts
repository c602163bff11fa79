/** Reads and writes the raw rows of one state environment, in the form that they have on disk (SPEC §8). */

import type { RangeOptions, Transaction } from "lmdb"
import { RecordCorrupted } from "../../domain/bytes/Errors.ts"
import type { GroupId } from "../../domain/Ids.ts"
import type { StoredChange, StoredReader, StoredTable } from "../../domain/names/StoredRows.ts"
import {
  assertKey,
  isEmptyRange,
  type KeyRange,
  type Row,
  taken
} from "../../domain/state/StateTransaction.ts"
import { rowCountOf, type TableDatabase } from "./LmdbEnvironment.ts"

export type Databases = Readonly<Record<StoredTable, TableDatabase>>

/**
 * Issues the writes in one turn of the event loop, so that they form one LMDB transaction. LMDB does not copy
 * the rows, so the caller must keep a reference to them until the promises have settled.
 */
export function writeRows(
  databases: Databases,
  rows: ReadonlyArray<StoredChange>
): Set<Promise<boolean>> {
  const promises = new Set<Promise<boolean>>()
  for (const { key, table, value } of rows) {
    const database = databases[table]
    promises.add(value === undefined ? database.remove(key) : database.put(key, value))
  }
  return promises
}

/**
 * Returns a reader of the durable state. It reads the latest commit, unless a `transaction` is passed. It
 * throws `RecordCorrupted` if LMDB reports a damaged page.
 */
export const readerOfTables = (
  databases: Databases,
  groupId: GroupId,
  transaction?: Transaction | undefined
): StoredReader => {
  const options = transaction === undefined ? undefined : { transaction }
  const failureOf = (error: unknown, record: StoredTable): unknown =>
    error instanceof Error && "code" in error && corruptionCodes.has(error.code)
      ? new RecordCorrupted({ record, groupId, reason: "inconsistent" })
      : error
  /** lmdb-js copies the keys and values out of its memory map. */
  function* rowsOf(table: StoredTable, range: RangeOptions): Generator<Row> {
    let cursor: Iterator<Row> | undefined
    try {
      cursor = databases[table].getRange(Object.assign(range, options))[Symbol.iterator]()
      for (let next = cursor.next(); !next.done; next = cursor.next()) yield next.value
    } catch (error) {
      throw failureOf(error, table)
    } finally {
      // lmdb-js leaves a cursor open after an error.
      cursor?.return?.()
    }
  }
  const edgeOf = (table: StoredTable, reverse: boolean): Uint8Array | undefined => {
    const [row] = rowsOf(table, { ...atEdge, reverse, limit: 1 })
    return row?.key
  }
  /** The count is that of the latest commit, so it says nothing about a view. */
  const isEmpty = (table: StoredTable, reverse: boolean): boolean =>
    transaction === undefined
      ? rowCountOf(databases[table]) === 0
      : edgeOf(table, reverse) === undefined
  /** lmdb-js takes a key of length 0 for the end of the table, so a walk verifies that it has reached the end. */
  function* walk(table: StoredTable, start: Uint8Array, direction: "up" | "down"): Generator<Row> {
    const reverse = direction === "down"
    let last = start
    for (const row of rowsOf(
      table,
      start.length === 0 && !reverse ? { ...atEdge } : { start, reverse }
    )) {
      last = row.key
      yield row
    }
    const edge = edgeOf(table, !reverse)
    const isAtEnd = edge
      ? Buffer.compare(edge, last) !== (reverse ? -1 : 1)
      : isEmpty(table, reverse)
    if (!isAtEnd) throw new RecordCorrupted({ record: table, groupId, reason: "inconsistent" })
  }
  return {
    get: (table, key, bytesMax) => {
      assertKey(key)
      const database = databases[table]
      try {
        if (bytesMax === undefined || transaction !== undefined) return database.get(key, options)
        // Copy the value, because the next read overwrites this buffer. The buffer is larger than the value,
        // but lmdb-js sets `view.length` to the value's length.
        const view = database.getBinaryFast(key)
        return view && Uint8Array.prototype.slice.call(view, 0, Math.min(bytesMax, view.length))
      } catch (error) {
        throw failureOf(error, table)
      }
    },
    range: (table, range) =>
      isEmptyRange(range) ? [] : taken(rowsOf(table, boundsOf(range)), range),
    walk
  }
}

/**
 * `MDB_PAGE_NOTFOUND`, `MDB_CORRUPTED` and `MDB_CURSOR_FULL`. After one of them, every read of the same
 * transaction fails with `MDB_BAD_TXN`.
 */
const corruptionCodes: ReadonlySet<unknown> = new Set([-30797, -30796, -30787, -30782])

/** Without the field `start`, lmdb-js searches for the first key, and that search can skip a damaged page. */
const atEdge: object = { start: undefined }

const boundsOf = ({ from, until }: KeyRange): RangeOptions => ({
  ...(from === undefined || from.length === 0 ? {} : { start: from }),
  ...(until === undefined ? {} : { end: until })
})
