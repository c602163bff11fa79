import { describe, expect, it } from "vitest"
import { SortedMap } from "../../../src/domain/storage/SortedMap.ts"
import * as Awkward from "../../support/AwkwardData.ts"
import { seededNumbers } from "../../support/SeededNumbers.ts"

const everything = { from: "", until: undefined }

describe("SortedMap", () => {
  it.each([0, 1, 40, 5_000])(
    "and each of its copies agree with sorted lists while %i strings are set and then deleted",
    (count) => {
      const numbers = seededNumbers(8 + count)
      const texts = Awkward.keys(numbers, 2 * count + 1)
      const textOf = () => Awkward.pick(numbers, texts)
      const pairs = [{ map: new SortedMap<number>(), model: new Map<string, number>() }]
      const agree = () => {
        for (const { map, model } of pairs) {
          const sorted = [...model].sort(([a], [b]) => (a < b ? -1 : 1))
          expect([...map.within(everything)].join()).toBe(sorted.join())
          expect([...map.within(everything, true)].join()).toBe(sorted.toReversed().join())
          for (let ranges = 0; ranges < 10; ranges++) {
            const span = { from: textOf(), until: textOf() }
            const within = sorted.filter(([text]) => text >= span.from && text < span.until)
            expect([...map.within(span)].join()).toBe(within.join())
            expect([...map.within(span, true)].join()).toBe(within.reverse().join())
            expect(map.get(span.from)).toBe(model.get(span.from))
          }
        }
      }
      for (let step = 0; step < 3 * count; step++) {
        const { map, model } = pairs[numbers.below(pairs.length)]!
        if (step % count === count >>> 1) pairs.push({ map: map.copy(), model: new Map(model) })
        const text = textOf()
        const isDeleted = numbers.below(5) === 0
        expect(isDeleted ? map.delete(text) : map.set(text, step)).toBe(model.get(text))
        if (isDeleted) model.delete(text)
        else model.set(text, step)
      }
      agree()
      const { map, model } = pairs[0]!
      for (const keepsSome of [true, false]) {
        pairs.push({ map: map.copy(), model: new Map(model) })
        for (const [at, text] of [...model.keys()].entries()) {
          if (keepsSome && at % 8 === 0) continue
          map.delete(text)
          model.delete(text)
        }
        agree()
      }
      expect([...map.within(everything)]).toEqual([])
    }
  )
})
