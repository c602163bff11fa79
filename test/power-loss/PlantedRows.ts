/** Replaces `StateRowsLmdb` for a planted bug: rows go in one transaction, and name nodes in the next. */
import * as StateRowsLmdb from "../../src/layers/storage/StateRowsLmdb.ts"

export const writeRows: typeof StateRowsLmdb.writeRows = (databases, rows) => {
  // A write that changes the file's keys stays whole, so that only the names are at fault.
  if (rows.some(({ table }) => table === "meta")) return StateRowsLmdb.writeRows(databases, rows)
  const write = (isNodes: boolean) => {
    const part = rows.filter(({ table }) => (table === "names") === isNodes)
    return Promise.all(StateRowsLmdb.writeRows(databases, part))
  }
  return new Set([
    write(false)
      .then(() => write(true))
      .then(() => true)
  ])
}
