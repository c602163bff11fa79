/**
 * Keeps retrying a call during an outage, until the call is answered. The retries are logged.
 *
 * If the node is embedded in this program and has stopped, the call is not retried: that node will not come
 * back. Neither will a client that the program has closed.
 * Proof: `test/layers/base/runtime/OutageRetry.test.ts`, `test/e2e/Outage.test.ts`.
 */
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Schedule from "effect/Schedule"
import { LogThrottle } from "../../../domain/base/telemetry/LogThrottle.ts"
import * as FailureMeaning from "../../../domain/server/api/FailureMeaning.ts"
import * as MonotonicClock from "./MonotonicClock.ts"

interface Failure {
  readonly _tag: string
  readonly message: string
}

/** Reports that a call failed and is being retried. The default logs a warning. */
export const OutageReport: Context.Reference<(message: string) => Effect.Effect<void>> =
  Context.Reference("sealog/OutageReport", {
    defaultValue: () => (message: string) => Effect.logWarning(message)
  })

const pauseMillis = 100
const betweenReportsMillis = 60_000

/** Whether a retry can help. `NodeStopped` is temporary for a remote node, but final for an embedded node. */
const isOutage = (failure: Failure): boolean =>
  FailureMeaning.isTemporary(failure) &&
  !FailureMeaning.isOfClosedClient(failure) &&
  (failure._tag !== "NodeStopped" || "nodeName" in failure)

/**
 * Retries `call` until it succeeds or fails permanently. The caller can turn retries off with `hasBegun`:
 * while that function returns false, even a temporary failure is returned.
 */
export const retryDuringOutage = Effect.fnUntraced(function* <A, E extends Failure, R>(
  call: Effect.Effect<A, E, R>,
  hasBegun: () => boolean = () => true
): Effect.fn.Return<A, E, R> {
  const report = yield* OutageReport
  const nowMillis = yield* MonotonicClock.now
  const throttle = new LogThrottle(betweenReportsMillis)
  const isTransient = (failure: E) => hasBegun() && isOutage(failure)
  const reportFailure = (failure: E) =>
    Effect.suspend(() => {
      if (!isTransient(failure) || throttle.toReport(nowMillis()) === undefined) return Effect.void
      return report(`${failure.message}; retrying until there is an answer`)
    })
  return yield* call.pipe(
    Effect.tapError(reportFailure),
    Effect.retry({ schedule: Schedule.spaced(pauseMillis), while: isTransient })
  )
})
