import { expect, it } from "vitest"
import * as RecentTerms from "../../../../src/domain/replication/log/RecentTerms.ts"

/** The first of `terms` belongs to the last compacted entry, at index 10. */
const logOf = (terms: ReadonlyArray<number>) =>
  ({
    firstIndex: () => 11,
    lastIndex: () => 9 + terms.length,
    term: (index: number) => terms[index - 10]
  }) as never

it.each([
  { terms: [3], indexes: [0, 0, 0, 0] },
  { terms: [3, 3, 3], indexes: [0, 0, 0, 0] },
  { terms: [3, 4, 4], indexes: [10, 0, 0, 0] },
  { terms: [3, 3, 900, 900, 900, 901, 5_000, 5_000], indexes: [15, 14, 11, 0] }
])("finds the entry before the newest 1 to 4 terms of $terms", ({ indexes, terms }) => {
  expect([1, 2, 3, 4].map((count) => RecentTerms.indexBefore(logOf(terms), count))).toEqual(indexes)
})
