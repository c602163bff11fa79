/**
 * Limits how long a node waits for a `SharedLog` call: minutes while it runs, and one second at shutdown
 * (SPEC §25).
 *
 * Proof: `test/layers/replication/postgres/CallDeadline.test.ts`.
 */

import * as Deferred from "effect/Deferred"
import * as Effect from "effect/Effect"
import * as ReadableError from "../../../domain/ReadableError.ts"
import { SharedLogUnavailable } from "../../../domain/replication/postgres/Errors.ts"
import type { SharedLog } from "../../../services/replication/SharedLog.ts"
import * as RunningClock from "../../base/runtime/RunningClock.ts"
import { defaultPatienceMillis, retry } from "./Retry.ts"

const closingMillisMax = 1_000

class SharedLogAbandoned extends ReadableError.Tagged("SharedLogAbandoned") {
  override readonly message =
    "the log was closed before the database answered; the last write may still commit"
}

/** Retries a call while the database is unavailable. Every call of `SharedLog` is safe to retry. */
export const retryWhileUnavailable = <A, E>(
  { patienceMillis = defaultPatienceMillis }: SharedLog["Service"],
  call: Effect.Effect<A, E>,
  isPatient: () => boolean = () => true
): Effect.Effect<A, E> =>
  retry(call, patienceMillis, (error) => error instanceof SharedLogUnavailable && isPatient())

/** Abandons the call shortly after `closing` completes. An abandoned write may still commit. */
export const untilClosed = <A, E>(
  shared: SharedLog["Service"],
  call: Effect.Effect<A, E>,
  closing: Deferred.Deferred<void>
) =>
  Effect.raceFirst(
    retryWhileUnavailable(shared, call, () => !Deferred.isDoneUnsafe(closing)),
    Effect.flatMap(Deferred.await(closing), () =>
      RunningClock.timeoutOrElse(Effect.never, {
        duration: closingMillisMax,
        orElse: () => Effect.fail(new SharedLogAbandoned())
      })
    )
  )
