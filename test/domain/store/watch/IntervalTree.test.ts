/** Compares the tree's lookups with a list, and bounds the comparisons for any choice of keys. */

import { describe, expect, it } from "vitest"
import * as IntervalTree from "../../../../src/domain/store/watch/IntervalTree.ts"
import * as Awkward from "../../../support/AwkwardData.ts"
import { seededNumbers } from "../../../support/SeededNumbers.ts"

type Tree = IntervalTree.IntervalTree<IntervalTree.Interval>

const addAll = (intervals: Iterable<IntervalTree.Interval>) => {
  let tree: Tree
  for (const interval of intervals) tree = IntervalTree.add(tree, interval)
  return tree
}

/** A key that counts how often it is compared. */
const counted = (key: string) => {
  let count = 0
  const toPrimitive = () => {
    count += 1
    return key
  }
  return {
    key: { [Symbol.toPrimitive]: toPrimitive } as unknown as string,
    count: () => count
  }
}

const name = (at: number) => `tiny/${String(at).padStart(6, "0")}`

describe("IntervalTree", () => {
  it("finds the same intervals that contain a key as a linear search does, sorted by their start", () => {
    const numbers = seededNumbers(11)
    const texts = ["", ...Awkward.keys(numbers, 16)]
    const text = () => Awkward.pick(numbers, texts)
    const textOf = ({ from, until }: IntervalTree.Interval) =>
      `${texts.indexOf(from)} ${texts.indexOf(until!)}`
    const model = new Map<string, IntervalTree.Interval>()
    let tree: Tree
    let foundCount = 0
    for (let round = 0; round < 3_000; round++) {
      // Some intervals have equal bounds, and some end before they begin.
      const interval = { from: text(), until: numbers.below(4) === 0 ? undefined : text() }
      expect(IntervalTree.find(tree, interval)).toBe(model.get(textOf(interval)))
      // The tree grows, then shrinks again.
      if (numbers.below(10) < (round % 1_000 < 500 ? 7 : 3)) {
        tree = IntervalTree.add(tree, interval)
        model.set(textOf(interval), interval)
      } else {
        tree = IntervalTree.remove(tree, interval)
        model.delete(textOf(interval))
      }
      const key = text()
      const expected = [...model.values()].filter(
        ({ from, until }) => from <= key && (until === undefined || key < until)
      )
      const matches = IntervalTree.containing(tree, key)
      expect(new Set(matches)).toEqual(new Set(expected))
      expect(matches).toHaveLength(expected.length)
      expect(matches.map(({ from }) => from)).toEqual(expected.map(({ from }) => from).toSorted())
      if (round % 100 === 0) {
        expect(new Set(IntervalTree.all(tree))).toEqual(new Set(model.values()))
      }
      foundCount += matches.length
    }
    expect(foundCount).toBeGreaterThan(10_000)
  })

  it("finds the intervals that contain a key with logarithmically many comparisons, whether they were added in ascending or descending order", () => {
    const ranges = Array.from({ length: 16_384 }, (_, at) => ({
      from: name(at),
      until: `${name(at)}x`
    }))
    /** Each interval contains the next. */
    const prefixes = Array.from({ length: 1_024 }, (_, at) => ({
      from: "p".repeat(at),
      until: `${"p".repeat(at)}q`
    }))
    for (const intervals of [ranges, ranges.toReversed(), prefixes, prefixes.toReversed()]) {
      const tree = addAll(intervals)
      for (const text of ["orders/17", "zebra", `${name(9_999)}a`]) {
        const { count, key } = counted(text)
        const matches = IntervalTree.containing(tree, key)
        expect(matches.length).toBeLessThanOrEqual(1)
        // An AVL tree of 16,384 nodes is at most 20 deep. Each node is compared three times.
        expect(count()).toBeLessThanOrEqual(3 * 20 * (1 + matches.length))
      }
    }
  })

  it("yields all its original intervals to a running iteration, even if they are removed meanwhile", () => {
    const intervals = Array.from({ length: 100 }, (_, at) => ({ from: name(at), until: undefined }))
    let tree = addAll(intervals)
    const matches = []
    for (const interval of IntervalTree.all(tree)) {
      matches.push(interval)
      for (const other of intervals) tree = IntervalTree.remove(tree, other)
    }
    expect(matches).toEqual(intervals)
    expect(tree).toBeUndefined()
  })
})
