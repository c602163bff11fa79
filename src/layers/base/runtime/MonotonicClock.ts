/**
 * A clock that measures elapsed time, for deadlines and durations. Unlike the wall clock, it cannot be
 * adjusted by an operator or a time server.
 *
 * Setting the wall clock back or forward must never extend or shorten a deadline.
 * Proof: `test/layers/store/SessionExpiry.test.ts`.
 */
import * as Clock from "effect/Clock"
import * as Effect from "effect/Effect"

/** Milliseconds since an arbitrary moment. */
export const nowMillisUnsafe = (clock: Clock.Clock): number =>
  Number(clock.monotonicTimeNanosUnsafe()) / 1e6

export const nowMillis: Effect.Effect<number> = Clock.clockWith((clock) =>
  Effect.sync(() => nowMillisUnsafe(clock))
)

/** Returns a function that reads this clock, for code that runs outside of effects. */
export const now: Effect.Effect<() => number> = Clock.clockWith((clock) =>
  Effect.succeed(() => nowMillisUnsafe(clock))
)

/**
 * A remaining time below this value counts as 0. Sleeping for such a short time would not advance a test
 * clock, so the deadline would never be reached.
 */
const resolutionMillis = 0.001

/**
 * Returns the time until the deadline, or 0 if the deadline is reached or only a rounding error away. Without
 * this rounding, a loop that sleeps until the deadline might never end.
 */
export const remainingMillis = (deadlineMillis: number, atMillis: number): number =>
  deadlineMillis - atMillis < resolutionMillis ? 0 : deadlineMillis - atMillis
