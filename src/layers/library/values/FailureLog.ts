/**
 * Logs failed storage calls, because Effect drops many of these failures or logs them only at debug level.
 *
 * During an outage every call fails. To avoid a flood, each combination of operation and error is logged at
 * most once per interval. Proof: `test/layers/library/effect-cluster/MessageReplies.test.ts`.
 */
import * as Cause from "effect/Cause"
import * as Effect from "effect/Effect"
import * as Predicate from "effect/Predicate"
import { LogThrottle } from "../../../domain/base/telemetry/LogThrottle.ts"
import * as MonotonicClock from "../../base/runtime/MonotonicClock.ts"

/**
 * Returns a wrapper that logs an effect's failure as "cannot <operation>: …". Pass a constant as `operation`,
 * because each distinct value stays in memory.
 */
export const make = Effect.map(MonotonicClock.now, (nowMillis) => {
  const throttles = new Map<string, LogThrottle>()
  return <A, E, R>(operation: string, effect: Effect.Effect<A, E, R>): Effect.Effect<A, E, R> =>
    Effect.tapCause(effect, (cause) => {
      if (Cause.hasInterruptsOnly(cause)) return Effect.void
      const { message, name } = errorOf(Cause.squash(cause))
      const kind = `${operation}: ${name}`
      const throttle = throttles.get(kind) ?? new LogThrottle()
      throttles.set(kind, throttle)
      if (throttle.toReport(nowMillis()) === undefined) return Effect.void
      return Effect.logWarning(`cannot ${operation}: ${message}`)
    })
})

function errorOf(failure: unknown): Error {
  if (!(failure instanceof Error)) return new Error(String(failure))
  // Replace the message from `JSON.parse`, because it quotes stored data.
  if (failure instanceof SyntaxError) return new SyntaxError("a stored record is not valid JSON")
  return Predicate.isTagged(failure, "PersistenceError") ? errorOf(failure.cause) : failure
}
