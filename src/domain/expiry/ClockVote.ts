/**
 * Finds a time on which a majority of the voters' clocks agrees (SPEC §28). Proof: `ClockVote.test.ts`.
 */

/** Two clocks agree if they differ by at most this much. */
export const toleranceMillis = 2_000

/**
 * Returns the latest time that an agreeing majority has reached, or `undefined` if no majority agrees. A
 * minority of fast clocks therefore cannot advance the result. `readings` omits the silent voters.
 */
export function agreedOf(readings: ReadonlyArray<number>, voterCount: number): number | undefined {
  const othersNeeded = Math.floor(voterCount / 2)
  const descending = readings.toSorted((a, b) => b - a)
  return descending.find(
    (reading, at) =>
      at >= othersNeeded && descending[at - othersNeeded]! - reading <= toleranceMillis
  )
}
