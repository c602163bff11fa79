/** The order and the count of a table's rows, which no single row can show. */
import { expect, it } from "@effect/vitest"
import * as CopyCheck from "../../../../src/domain/replication/snapshot/CopyCheck.ts"

function walk(pages: Array<string>, count: number) {
  const range = () =>
    [...(pages.shift() ?? "")].map((key) => ({ key: Buffer.from(key), value: Buffer.of() }))
  return [
    ...CopyCheck.pagesOf({ reader: { get: () => undefined, range }, rowCountOf: () => count }, "kv")
  ]
}

it("reading a table for a snapshot or backup returns all rows if their order and count are correct", () =>
  expect(walk(["ab", "c"], 3).flat()).toHaveLength(3))

it("reading a table for a snapshot or backup throws on a key that is out of order, even across two range reads", () => {
  expect(() => walk(["acb"], 3)).toThrow("out of order")
  expect(() => walk(["ab", "b"], 3)).toThrow("out of order")
})

it("reading a table for a snapshot or backup throws if the table has fewer rows than its recorded count", () => {
  expect(() => walk(["ac"], 3)).toThrow("2 rows instead of 3")
})
