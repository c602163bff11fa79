/**
 * Lets a call without a time limit survive an outage: it retries until it is answered, and logs that it does.
 *
 * It never waits for a stopped node inside this program, which will not come back. Proof:
 * `test/layers/Outage.test.ts`, `test/e2e/Outage.test.ts`.
 */
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Schedule from "effect/Schedule"
import * as FailureMeaning from "../domain/api/FailureMeaning.ts"
import * as MonotonicClock from "./MonotonicClock.ts"

interface Failure {
  readonly _tag: string
  readonly message: string
}

/** Receives a message that says why there was no answer, and that the call is retried. */
export const OutageReport: Context.Reference<(message: string) => Effect.Effect<void>> =
  Context.Reference("sealog/OutageReport", {
    defaultValue: () => (message: string) => Effect.logWarning(message)
  })

const pauseMillis = 100
const betweenReportsMillis = 60_000

/** A stopped remote node comes back, or another node answers. A node inside this program stays stopped. */
const isOutage = (failure: Failure): boolean =>
  FailureMeaning.passes(failure) && (failure._tag !== "NodeStopped" || "nodeName" in failure)

/** Retries until there is an answer or a permanent failure. Until `hasBegun`, every failure is final. */
export const outlasting = Effect.fnUntraced(function* <A, E extends Failure, R>(
  call: Effect.Effect<A, E, R>,
  hasBegun: () => boolean = () => true
): Effect.fn.Return<A, E, R> {
  const report = yield* OutageReport
  const nowMillis = yield* MonotonicClock.now
  let reportedAt = Number.NEGATIVE_INFINITY
  const isTransient = (failure: E) => hasBegun() && isOutage(failure)
  const reportFailure = (failure: E) =>
    Effect.suspend(() => {
      const at = nowMillis()
      if (!isTransient(failure) || at < reportedAt + betweenReportsMillis) return Effect.void
      reportedAt = at
      return report(`${failure.message}; retrying until there is an answer`)
    })
  return yield* call.pipe(
    Effect.tapError(reportFailure),
    Effect.retry({ schedule: Schedule.spaced(pauseMillis), while: isTransient })
  )
})
