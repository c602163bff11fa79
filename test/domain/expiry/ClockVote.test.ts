/** SPEC §28: the cluster's time comes from a majority. */
import { expect, it } from "@effect/vitest"
import * as ClockVote from "../../../src/domain/expiry/ClockVote.ts"
import { seededNumbers } from "../../support/SeededNumbers.ts"

it.each([
  [[5], 1, 5],
  [[5], 2, undefined],
  [[5], 3, undefined],
  [[0, 2_000], 3, 0],
  [[0, 2_001], 3, undefined],
  [[0, 9_000, 18_000], 3, undefined],
  [[0, 0, 9_000, 9_000], 4, undefined],
  [[0, 10, 20], 3, 10]
])("the readings %j of %i voters give %s", (readings, voterCount, expected) => {
  expect(ClockVote.agreedOf(readings, voterCount)).toBe(expected)
})

it("a minority of wrong clocks never moves the time", () => {
  const { below } = seededNumbers(1)
  for (let round = 0; round < 5_000; round++) {
    const voterCount = 1 + below(7)
    const wrongCount = below(Math.ceil(voterCount / 2))
    const readings = Array.from({ length: voterCount }, (_, at) =>
      at < wrongCount ? below(10_000) - 5_000 : 0
    )
    expect(ClockVote.agreedOf(readings, voterCount), `${readings}`).toBe(0)
    const withSilence = ClockVote.agreedOf(readings.slice(0, -1), voterCount) ?? 0
    expect(withSilence <= 0 && withSilence >= -ClockVote.toleranceMillis, `${readings}`).toBe(true)
  }
})
