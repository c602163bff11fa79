/**
 * Finds a time on which a majority of the voters' clocks agrees (SPEC §28). Proof: `ClockVote.test.ts`.
 */

/** Two clocks agree if they differ by at most this much. */
export const toleranceMillis = 2_000
/** Clocks that do not agree can still serve if they differ by at most this much. */
export const spreadMillisMax = 60_000

/** Keys are deleted by `earliest` and get their deadlines by `latest`, so a spread only prolongs them. */
export interface Vote {
  readonly earliest: number
  readonly latest: number
}

/**
 * Returns the latest time that an agreeing majority has reached. A minority of fast clocks therefore cannot
 * advance the result. Without such a majority, returns the bounds of a majority within `spreadMillisMax`, if
 * there is one. `readings` omits the silent voters.
 */
export function of(readings: ReadonlyArray<number>, voterCount: number): Vote | undefined {
  const descending = readings.toSorted((a, b) => b - a)
  const majorities = descending
    .slice(Math.floor(voterCount / 2))
    .map((earliest, at): Vote => ({ earliest, latest: descending[at]! }))
  const within = (millis: number) =>
    majorities.find(({ earliest, latest }) => latest - earliest <= millis)
  const agreed = within(toleranceMillis)?.earliest
  return agreed === undefined ? within(spreadMillisMax) : { earliest: agreed, latest: agreed }
}
