/** The leader's cache frees an entry's data, and never presents the entry as empty or missing. */
import { expect, it } from "vitest"
import type { LogIndex, Term } from "../../../../src/domain/Ids.ts"
import { EntryCache } from "../../../../src/layers/replication/postgres/EntryCache.ts"

const at = (index: number) => index as LogIndex
const add = (cache: EntryCache, index: number) =>
  cache.add({ index: at(index), term: (index * 10) as Term }, Buffer.alloc(index))

function filled(): EntryCache {
  const cache = new EntryCache()
  for (const index of [5, 6, 7]) add(cache, index)
  return cache
}

it("keeps the term and the size of a released entry, and throws instead of returning its data", () => {
  const cache = filled()
  cache.release(at(6))
  expect(() => cache.entry(at(6))).toThrow("read from the database")
  expect([cache.term(at(6)), cache.entryBytes(at(6))]).toEqual([60, 6])
  expect(cache.extent()).toEqual({ first: 5, last: 7, count: 3, bytes: 18 })
  expect(cache.entry(at(7))).toHaveLength(7)
})

it("releases no entry that it receives later, as during a move", () => {
  const cache = filled()
  cache.release(at(100))
  add(cache, 8)
  expect(cache.entry(at(8))).toHaveLength(8)
  cache.release(at(100))
  expect(() => cache.entry(at(8))).toThrow()
})

it("forgets removed entries, whether or not they were released", () => {
  const cache = filled()
  cache.release(at(5))
  cache.remove(at(7))
  expect([5, 6].map((index) => cache.entry(at(index)))).toEqual([undefined, undefined])
  expect(cache.extent()).toEqual({ first: 7, last: 7, count: 1, bytes: 7 })
  cache.remove(at(8))
  expect(cache.extent()).toBeUndefined()
  add(cache, 8)
  expect(cache.extent()).toEqual({ first: 8, last: 8, count: 1, bytes: 8 })
})

it("has the records of one page, and the term of every entry", () => {
  const cache = new EntryCache()
  const terms = [1, 1, 1, 4, 9, 9]
  for (const [nth, term] of terms.entries())
    cache.outline({ index: at(nth + 1), term: term as Term }, 10)
  cache.setPage(at(5), [Buffer.of(5), Buffer.of(6)])
  cache.setPage(at(2), [Buffer.of(2), Buffer.of(3)])
  cache.remove(at(3))
  const indexes = [2, 3, 4, 5, 6, 7].map(at)
  expect(indexes.filter(cache.isLoaded)).toEqual([3])
  expect(() => cache.entry(at(5))).toThrow("read from the database")
  expect(indexes.map(cache.term)).toEqual([undefined, 1, 4, 9, 9, undefined])
  expect(cache.extent()).toEqual({ first: 3, last: 6, count: 4, bytes: 40 })
})

it("hides no large entry among small entries", () => {
  const cache = new EntryCache()
  const sizes = [10, 10, 2_000_000, 10]
  for (const [nth, bytes] of sizes.entries())
    cache.outline({ index: at(nth + 1), term: 1 as Term }, bytes)
  expect([1, 2, 3, 4].map(at).map(cache.entryBytes)).toEqual(sizes)
})
