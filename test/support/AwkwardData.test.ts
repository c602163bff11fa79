/** The generator draws every kind of data on which the seeded tests rely. */
import { isUtf8 } from "node:buffer"
import { expect, it } from "vitest"
import * as Limits from "../../src/domain/Limits.ts"
import * as Awkward from "./AwkwardData.ts"
import { seededNumbers } from "./SeededNumbers.ts"

it("draws different keys of every awkward kind, within the limits", () => {
  const keys = Awkward.keys(seededNumbers(1), 1_000)
  const lengths = keys.map(({ length }) => length)
  expect([Math.min(...lengths), Math.max(...lengths), new Set(keys).size]).toEqual([1, 1024, 1_000])
  const kinds = {
    atLimit: (key: string) => key.length === Limits.keyBytesMax,
    lowStart: (key: string) => key.startsWith("\0"),
    lowEnd: (key: string) => key.endsWith("\0"),
    highStart: (key: string) => key.startsWith("\xff"),
    highEnd: (key: string) => key.endsWith("\xff"),
    invalid: (key: string) => !isUtf8(Awkward.bytesOf(key)),
    prefix: (key: string, at: number) => keys[at + 1]?.startsWith(key),
    longPrefix: (key: string, at: number) =>
      key.length > 500 && keys[at + 1]?.startsWith(key.slice(0, 500))
  }
  for (const [kind, is] of Object.entries(kinds))
    expect(keys.filter(is).length, kind).toBeGreaterThan(100)
})

it("draws values that are empty, fill a page, and reach the limit", () => {
  const numbers = seededNumbers(1)
  const lengths = Array.from({ length: 2_000 }, () => Awkward.value(numbers).length)
  expect(lengths).toEqual(expect.arrayContaining([0, 8_191, 8_192, 8_193]))
  expect(Math.max(...lengths)).toBe(Limits.valueBytesMax)
})

it("orders a series in each way, and takes runs from both ends", () => {
  const numbers = seededNumbers(1)
  const series = Awkward.series(numbers, 300)
  expect([...new Set(series)].sort()).toEqual(series)
  const ordered = Awkward.orders.map((order) =>
    Awkward.inOrder(numbers, [..."abcde"], order).join("")
  )
  expect(ordered.slice(0, 3)).toEqual(["abcde", "edcba", "aebdc"])
  const runs = Array.from({ length: 20 }, () => Awkward.run(numbers, series, 5)).flat()
  expect(runs).toEqual(expect.arrayContaining([series[0], series.at(-1)]))
})
