/** The leader's cache frees an entry's data, and never presents the entry as empty or missing. */
import { expect, it } from "vitest"
import type { LogIndex, Term } from "../../../src/domain/Ids.ts"
import { EntryCache } from "../../../src/layers/database-log/EntryCache.ts"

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
