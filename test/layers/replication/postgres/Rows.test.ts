/** SPEC §25: the rows of a damaged database never pass for a log with less data. */
import { expect, it } from "vitest"
import type { LogIndex } from "../../../../src/domain/Ids.ts"
import * as Rows from "../../../../src/layers/replication/postgres/Rows.ts"

const rowOf = (index: number, kind = 1) => ({ index, entry_term: 1, kind, body: Buffer.of() })

it.each([
  ["lacks its first entry", [rowOf(6)], "has no gap"],
  ["lacks a later entry", [rowOf(5), rowOf(7)], "has no gap"],
  ["has an entry of an unknown kind", [rowOf(5, 9)], "is of a known kind"]
])("a page is refused if it %s", (_, rows, message) => {
  expect(() => Rows.entriesOf(rows, 4 as LogIndex, Rows.contentOf)).toThrow(message)
})
