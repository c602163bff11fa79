/** SPEC §28: the cluster's time comes from a majority. */
import { expect, it } from "@effect/vitest"
import * as ClockVote from "../../../../src/domain/store/expiry/ClockVote.ts"
import { seededNumbers } from "../../../support/SeededNumbers.ts"

it.each([
  [[5], 1, [5, 5]],
  [[5], 2, undefined],
  [[5], 3, undefined],
  [[0, 2_000], 3, [0, 0]],
  [[0, 2_001], 3, [0, 2_001]],
  [[0, 60_000], 3, [0, 60_000]],
  [[0, 60_001], 3, undefined],
  [[0, 9_000, 18_000], 3, [9_000, 18_000]],
  [[0, 90_000, 180_000], 3, undefined],
  [[0, 0, 9_000, 9_000], 4, [0, 9_000]],
  [[0, 0, 90_000, 90_000], 4, undefined],
  [[0, 10, 20], 3, [10, 10]]
])(
  "the cluster's time is a range that a majority of clocks supports, or undefined: the readings %j among %i voters give %j",
  (readings, voterCount, expected) => {
    const vote = ClockVote.of(readings, voterCount)
    expect(vote && [vote.earliest, vote.latest]).toEqual(expected)
  }
)

it("a minority of voters with wrong clocks never changes the time that the cluster uses to expire keys", () => {
  const { below } = seededNumbers(1)
  for (let round = 0; round < 5_000; round++) {
    const voterCount = 1 + below(7)
    const wrongCount = below(Math.ceil(voterCount / 2))
    const readings = Array.from({ length: voterCount }, (_, at) =>
      at < wrongCount ? below(10_000) - 5_000 : 0
    )
    expect(ClockVote.of(readings, voterCount), `${readings}`).toEqual({ earliest: 0, latest: 0 })
    // With a silent voter, no key is deleted early, and no deadline is early by more than the tolerance.
    const { earliest = 0, latest = 0 } = ClockVote.of(readings.slice(0, -1), voterCount) ?? {}
    expect(earliest <= 0 && latest >= -ClockVote.toleranceMillis, `${readings}`).toBe(true)
  }
})
