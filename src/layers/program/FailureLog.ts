/**
 * Logs the failures of a storage. Effect drops many of them, or logs them only at debug level.
 *
 * An outage fails every call, so each kind of failure is logged once per operation and interval. Proof:
 * `test/layers/effect-cluster/MessageReplies.test.ts`.
 */
import * as Cause from "effect/Cause"
import * as Effect from "effect/Effect"
import * as Predicate from "effect/Predicate"
import * as MonotonicClock from "../MonotonicClock.ts"

const intervalMillis = 10_000

/** `operation` completes the message "cannot …". It must be a constant, because every value is kept. */
export const make = Effect.map(MonotonicClock.now, (nowMillis) => {
  const quietUntilMillis = new Map<string, number>()
  return <A, E, R>(operation: string, effect: Effect.Effect<A, E, R>): Effect.Effect<A, E, R> =>
    Effect.tapCause(effect, (cause) => {
      if (Cause.hasInterruptsOnly(cause)) return Effect.void
      const { message, name } = errorOf(Cause.squash(cause))
      const kind = `${operation}: ${name}`
      if (nowMillis() < (quietUntilMillis.get(kind) ?? Number.NEGATIVE_INFINITY)) return Effect.void
      quietUntilMillis.set(kind, nowMillis() + intervalMillis)
      return Effect.logWarning(`cannot ${operation}: ${message}`)
    })
})

function errorOf(failure: unknown): Error {
  if (!(failure instanceof Error)) return new Error(String(failure))
  // The message of `JSON.parse` quotes stored data.
  if (failure instanceof SyntaxError) return new SyntaxError("a stored record is not valid JSON")
  return Predicate.isTagged(failure, "PersistenceError") ? errorOf(failure.cause) : failure
}
