/** The order and the count of a table's rows, which no single row can show. */
import { expect, it } from "@effect/vitest"
import * as CopyCheck from "../../../src/domain/snapshot/CopyCheck.ts"

function walk(pages: Array<string>, count: number) {
  const range = () =>
    [...(pages.shift() ?? "")].map((key) => ({ key: Buffer.from(key), value: Buffer.of() }))
  return [
    ...CopyCheck.pagesOf({ reader: { get: () => undefined, range }, rowCountOf: () => count }, "kv")
  ]
}

it("the check of a copy accepts an intact table", () =>
  expect(walk(["ab", "c"], 3).flat()).toHaveLength(3))

it("the check of a copy refuses a key out of order, even between pages", () => {
  expect(() => walk(["acb"], 3)).toThrow("out of order")
  expect(() => walk(["ab", "b"], 3)).toThrow("out of order")
})

it("the check of a copy refuses a table that has lost a row", () => {
  expect(() => walk(["ac"], 3)).toThrow("2 rows instead of 3")
})
