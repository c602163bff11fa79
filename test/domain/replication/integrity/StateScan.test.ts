/** SPEC §26: a pass with a view skips only the rows that are newer than the view. */
import { expect, it } from "@effect/vitest"
import { keyAfter } from "../../../../src/domain/replication/integrity/StateScan.ts"
import { changesOf, keyText } from "../../../../src/domain/storage/Changes.ts"
import { readerOver } from "../../../../src/domain/storage/OverlayReader.ts"

const rows = changesOf(
  ["b", "t"].map((key) => ({ table: "kv", key: Buffer.from(key), value: Buffer.of(1) }))
)
const view = readerOver({ get: () => undefined, range: () => [] }, () => [rows])

it.each([
  { last: "b", hasView: true, next: "b\0" },
  { last: "m", hasView: true, next: "t" },
  { last: "t", hasView: true, next: "t\0" },
  { last: "z", hasView: true, next: undefined },
  { last: "m", hasView: false, next: "m\0" }
])("after the key $last, a pass continues at $next; with a view: $hasView", (row) => {
  const key = keyAfter("kv", Buffer.from(row.last), row.hasView ? view : undefined)
  expect(key && keyText(key)).toBe(row.next)
})
