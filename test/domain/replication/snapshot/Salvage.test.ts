/** What a salvage reports for each kind of damage. */
import { expect, it } from "@effect/vitest"
import * as Salvage from "../../../../src/domain/replication/snapshot/Salvage.ts"
import {
  behind,
  type Row,
  type StateReader
} from "../../../../src/domain/storage/StateTransaction.ts"

/** In `layout`, `!` after a key means a damaged body, `?` a damaged head, and `~` a lost part of the tree. */
function salvage(layout: string, { hasSealedNames = false, limit = 9 } = {}): string {
  const flaws: Record<string, Partial<Row>> = {
    "!": { damage: "body" },
    "?": { damage: "head" },
    "~": { damage: "head", lost: {} }
  }
  const all = layout
    .split(" ")
    .map(
      (word): Row => ({ key: Buffer.from(word[0]!), value: Buffer.of(), ...flaws[word.slice(1)] })
    )
  const reader: StateReader = {
    get: () => undefined,
    range: (_, { from }) =>
      all.slice(all.findLastIndex(({ key }) => Buffer.compare(key, from!) < 0) + 1)
  }
  const words: Array<string> = []
  let after: Uint8Array | undefined
  do {
    const { lost, rows } = Salvage.page(
      { reader, hasSealedNames, reading: {} as never },
      "members",
      { after, from: after && behind(after), limit }
    )
    words.push(
      ...rows.map(({ key }) => `${key}`),
      ...lost.map((keys) => `(${keys.key ?? `${keys.after ?? ""}-${keys.before ?? ""}`})`)
    )
    after = rows.at(-1)?.key
  } while (after !== undefined)
  return words.sort().join(" ")
}

it.each([1, 2, 9])(
  "salvaging a damaged table returns the intact rows and reports each lost key or range once (rows per read: %i)",
  (limit) => {
    expect(salvage("a! b c! d! e f!", { limit })).toBe("(a) (c) (d) (f) b e")
    expect(salvage("a? b c? d e~", { limit })).toBe("(-b) (b-d) (d-) b d")
    expect(salvage("a b? c d~ e", { limit, hasSealedNames: true })).toBe("(b) (c-e) a c e")
  }
)

it("salvaging a damaged table leaves out a key that is out of order", () => {
  expect(salvage("b z d e")).toBe("(b-d) b d e")
  expect(salvage("b c a e")).toBe("(c-e) b c e")
})
