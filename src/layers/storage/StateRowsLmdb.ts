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
import type { TableDatabase } from "./LmdbEnvironment.ts"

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
    walk: (table, start, direction) => {
      if (direction === "down") return rowsOf(table, { start, reverse: true })
      return rowsOf(table, start.length === 0 ? {} : { start })
    }
  }
}

/**
 * `MDB_PAGE_NOTFOUND`, `MDB_CORRUPTED` and `MDB_CURSOR_FULL`. After one of them, every read of the same
 * transaction fails with `MDB_BAD_TXN`.
 */
const corruptionCodes: ReadonlySet<unknown> = new Set([-30797, -30796, -30787, -30782])

const boundsOf = ({ from, until }: KeyRange): RangeOptions => ({
  ...(from === undefined || from.length === 0 ? {} : { start: from }),
  ...(until === undefined ? {} : { end: until })
})
