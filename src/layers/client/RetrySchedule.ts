/**
 * The retry schedule of a client. Pauses double up to a limit, and no retry starts after the deadline. The
 * first attempt is always made, even if the deadline has passed.
 *
 * Each retry is logged at the Debug level, with the failure that caused it. Proof:
 * `test/layers/client/Idempotent.test.ts`, `test/layers/client/Sessions.test.ts`.
 */
import * as Duration from "effect/Duration"
import * as Effect from "effect/Effect"
import * as Schedule from "effect/Schedule"
import * as Backoff from "../../domain/Backoff.ts"
import * as FailureMeaning from "../../domain/server/api/FailureMeaning.ts"
import * as RunningClock from "../base/runtime/RunningClock.ts"

export const pauseMillis = { min: 10, max: 500 } as const
const clockAttemptsMax = 5

/** Returns the pause before the next attempt, in milliseconds. It doubles with each attempt. */
export const pauseAfter = (attemptCount: number): number =>
  Backoff.millis(attemptCount - 1, pauseMillis)

/**
 * A closed client sends nothing, and neither does a client whose nodes are all too old. Wrong clocks do not
 * pass in time, so a call is only repeated often enough to try the other members.
 */
export const isFutile = (failure: unknown, attemptCount: number): boolean =>
  FailureMeaning.isOfClosedClient(failure) ||
  FailureMeaning.needsUpgrade(failure) ||
  (attemptCount >= clockAttemptsMax && FailureMeaning.needsClocks(failure))

/**
 * Returns a retry schedule that ends `deadlineMillis` from now. Requests that use the same schedule share
 * that deadline.
 */
export const until = Effect.fnUntraced(function* (deadlineMillis: number) {
  const now = yield* RunningClock.now
  const deadline = now() + deadlineMillis
  const pauses = [Schedule.exponential(pauseMillis.min), Schedule.spaced(pauseMillis.max)] as const
  return Schedule.min(pauses).pipe(
    Schedule.while(
      ({ attempt, duration, input }) =>
        now() + Duration.toMillis(duration) <= deadline && !isFutile(input, attempt)
    ),
    Schedule.tap(({ input }) => logRepetition(input))
  )
})

export const repetitionMessage = "a request failed; retrying"

/** Logs the reason for a retry. Without this log message, a user would see only an unexplained delay. */
export const logRepetition = (failure: unknown): Effect.Effect<void> =>
  Effect.logDebug(repetitionMessage, failure)
