/**
 * When a client asks again: after pauses that double, and never after its deadline. It has asked once then,
 * however late that was. Each repetition is logged at the level Debug, with the failure before it. Proof:
 * `test/layers/client/Idempotent.test.ts`, `test/layers/client/Sessions.test.ts`.
 */
import * as Duration from "effect/Duration"
import * as Effect from "effect/Effect"
import * as Schedule from "effect/Schedule"
import * as RunningClock from "../RunningClock.ts"

const pauseMillis = { min: 10, max: 500 }

/** May be used for several requests, which have the deadline in common. */
export const until = Effect.fnUntraced(function* (deadlineMillis: number) {
  const now = yield* RunningClock.now
  const deadline = now() + deadlineMillis
  const pauses = [Schedule.exponential(pauseMillis.min), Schedule.spaced(pauseMillis.max)] as const
  return Schedule.min(pauses).pipe(
    Schedule.while(({ duration }) => now() + Duration.toMillis(duration) <= deadline),
    Schedule.tap(({ input }) => logRepetition(input))
  )
})

export const repetitionMessage = "a request has failed and is repeated"

/** The caller sees only a pause, so the log has the reason for it. */
export const logRepetition = (failure: unknown): Effect.Effect<void> =>
  Effect.logDebug(repetitionMessage, failure)
