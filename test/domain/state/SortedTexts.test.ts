import { describe, expect, it } from "vitest"
import { SortedTexts } from "../../../src/domain/state/SortedTexts.ts"
import { seededNumbers } from "../../support/SeededNumbers.ts"

describe("SortedTexts", () => {
  it("returns the same ranges as a sorted list while thousands of strings are added and then removed", () => {
    const numbers = seededNumbers(8)
    for (const count of [0, 1, 40, 5_000]) {
      const textOf = () => numbers.below(2 * count + 1).toString(36)
      const texts = new SortedTexts()
      const model = new Set<string>()
      const agrees = () => {
        const sorted = [...model].sort()
        expect([...texts.between(undefined, undefined)]).toEqual(sorted)
        for (let ranges = 0; ranges < 20; ranges++) {
          const [from, until] = [textOf(), textOf()]
          const within = sorted.filter((text) => text >= from && text < until)
          expect([...texts.between(from, until)]).toEqual(within)
          expect(texts.between(from, undefined).next().value).toBe(
            sorted.find((text) => text >= from)
          )
        }
      }
      for (let step = 0; step < count; step++) {
        const text = textOf()
        texts.add(text)
        model.add(text)
        const other = textOf()
        if (numbers.below(4) > 0) continue
        texts.delete(other)
        model.delete(other)
      }
      agrees()
      const copy = texts.copy()
      const before = [...model].sort()
      for (const text of before) {
        if (numbers.below(8) === 0) continue
        texts.delete(text)
        model.delete(text)
      }
      agrees()
      for (const text of [...model]) texts.delete(text)
      expect([...texts.between(undefined, undefined)]).toEqual([])
      expect([...copy.between(undefined, undefined)]).toEqual(before)
    }
  })
})
