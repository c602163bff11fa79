/**
 * What waits without a limit waits through an outage too: it asks again until it is answered, and says so.
 *
 * What must never happen: a wait for a node of this program that has stopped for good. Proof:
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

/** Told why there was no answer, and that it is asked for again. */
export const OutageReport: Context.Reference<(message: string) => Effect.Effect<void>> =
  Context.Reference("sealog/OutageReport", {
    defaultValue: () => (message: string) => Effect.logWarning(message)
  })

const pauseMillis = 100
const betweenReportsMillis = 60_000

/** One that was stopped elsewhere comes back, or another one answers; that of this program does not. */
const isOutage = (failure: Failure): boolean =>
  FailureMeaning.passes(failure) && (failure._tag !== "NodeStopped" || "nodeName" in failure)

/** Asks until there is an answer, or a failure that does not pass. Before `hasBegun` each failure counts. */
export const outlasting = Effect.fnUntraced(function* <A, E extends Failure, R>(
  asked: Effect.Effect<A, E, R>,
  hasBegun: () => boolean = () => true
): Effect.fn.Return<A, E, R> {
  const report = yield* OutageReport
  const nowMillis = yield* MonotonicClock.now
  let reportedAt = Number.NEGATIVE_INFINITY
  const isToPass = (failure: E) => hasBegun() && isOutage(failure)
  const told = (failure: E) =>
    Effect.suspend(() => {
      const at = nowMillis()
      if (!isToPass(failure) || at < reportedAt + betweenReportsMillis) return Effect.void
      reportedAt = at
      return report(`${failure.message}; asks again until there is an answer`)
    })
  return yield* asked.pipe(
    Effect.tapError(told),
    Effect.retry({ schedule: Schedule.spaced(pauseMillis), while: isToPass })
  )
})
