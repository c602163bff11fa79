/** SPEC §22: a watcher receives each change to its keys exactly once, wherever it starts. */

import { describe, expect, it } from "vitest"
import type { Revision } from "../../../../src/domain/Ids.ts"
import * as Span from "../../../../src/domain/store/kv/Span.ts"
import { ChangeFeed } from "../../../../src/domain/store/watch/ChangeFeed.ts"
import * as Awkward from "../../../support/AwkwardData.ts"
import { seededNumbers } from "../../../support/SeededNumbers.ts"
import { watchedStore } from "./WatchedStore.ts"

it("a watcher reads the same changes from the in-memory feed as from the stored history, for each key range and start revision", () => {
  const numbers = seededNumbers(43)
  const watched = watchedStore({ bytesMax: 100_000_000 })
  const keys = Awkward.keys(numbers, 8)
  const key = () => Awkward.pick(numbers, keys)
  const spans = [
    { span: Span.all, has: () => true },
    ...Array.from({ length: 5 }, () => Awkward.span(numbers, keys))
  ]
  for (let round = 0; round < 1_500; round++) {
    const size = numbers.below(50) === 0 ? 90_000 : numbers.below(50)
    watched.request(Array.from({ length: 1 + numbers.below(3) }, () => [key(), "v".repeat(size)]))
  }
  const last = watched.state.applied.revision
  /** This feed is empty, so everything is read from the state. */
  const empty = new ChangeFeed((last + 1) as Revision)
  expect(watched.feed.since, "memory has the newest alone").toBeGreaterThan(1)
  for (const { has, span } of spans) {
    for (const from of [1, 700, watched.feed.since, last - 3, last + 1]) {
      const expected = watched.told
        .filter(({ revision }) => revision >= from)
        .map(({ changes, revision }) => ({
          revision,
          changes: changes.filter((change) => has(change.slice(0, change.indexOf("="))))
        }))
        .filter(({ changes }) => changes.length > 0)
      expect(watched.read(from, span).found).toEqual(expected)
      const stored = watched.read(from, span, empty)
      expect(stored.found).toEqual(expected)
      if (from === 1) expect(stored.pageCount, "no page grows with the history").toBeGreaterThan(5)
    }
  }
})

describe("the feed of a node whose watchers receive nothing", () => {
  const value = "v".repeat(100_000)
  const isFed = ({ feed, state }: ReturnType<typeof watchedStore>) =>
    feed.since <= state.applied.revision
  /** Writes more than the feed can hold, while `meanwhile` runs after each write. */
  const flooded = (meanwhile = (_: ReturnType<typeof watchedStore>) => {}) => {
    const watched = watchedStore({ bytesMax: 2 ** 26 })
    for (let count = 0; count < 50; count++) {
      watched.request([["busy", value]])
      meanwhile(watched)
    }
    return watched
  }
  const quiet = Span.only(Buffer.from("quiet"))

  it("keeps no changes, and a late watcher reads them all from the history", () => {
    const watched = flooded(({ read, state }) => read(state.applied.revision, quiet))
    expect(isFed(watched)).toBe(false)
    expect([...watched.feed.from(watched.feed.since)]).toEqual([])
    expect(watched.read(48).found).toEqual(watched.told.slice(47))
    watched.request([["busy", "again"]])
    expect(isFed(watched), "a watcher has read changes").toBe(true)
    expect(watched.read(48).found).toEqual(watched.told.slice(47))
  })

  it("keeps the change that wakes a watcher, but not one that ends a key wait", () => {
    const watched = flooded()
    watched.feed.waitForKey(quiet, () => {})
    watched.request([["quiet", "1"]])
    expect(isFed(watched)).toBe(false)
    watched.feed.wait(quiet, () => {})
    watched.request([["quiet", "2"]])
    expect([...watched.feed.from(watched.feed.since)]).toMatchObject([{ revision: 52 }])
  })

  it("keeps being filled for a watcher that reads without ever waiting", () => {
    flooded((watched) => {
      expect(isFed(watched)).toBe(true)
      watched.read(watched.state.applied.revision)
    })
  })
})
