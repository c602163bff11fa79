/** Reads a whole table page by page, with its damaged rows. */
import { invariant } from "../../src/domain/Invariant.ts"
import {
  behind,
  type Row,
  type StateReader,
  type Table
} from "../../src/domain/storage/StateTransaction.ts"

export function pagedRows(reader: StateReader, table: Table, limit: number): ReadonlyArray<Row> {
  const rows: Array<Row> = []
  for (;;) {
    const last = rows.at(-1)
    const page = reader.range(table, { from: last && behind(last.key), limit, isTolerant: true })
    if (page.length === 0) return rows
    invariant(rows.push(...page) < 10_000, "the pages come to an end")
  }
}
