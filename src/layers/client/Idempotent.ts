/**
 * Retries an idempotent request until its outcome is known or a deadline has passed. For example, reads are
 * idempotent, and so are the requests that turn on encryption (SPEC §12).
 *
 * Never use this module for a write without a session, because a retry could apply that write twice. A
 * permanent refusal is returned at once, and is never hidden by a retry.
 * Proof: `test/layers/client/Idempotent.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as FailureMeaning from "../../domain/server/api/FailureMeaning.ts"
import type { Failure } from "./ClientFailure.ts"
import * as RetrySchedule from "./RetrySchedule.ts"

export interface Options {
  /** The time limit for retries. No new attempt starts past the limit, but a running attempt may finish. */
  readonly deadlineMillis?: number
}

/**
 * Runs the request, and retries it after each error for which `isTemporary` returns true.
 *
 * When the retries end, the request normally fails with the last error. However, a temporary error must not
 * hide that an earlier attempt may have been applied. So if the last error is temporary, the request fails
 * with the error of the latest attempt whose outcome is unknown, if there was one. This last check always
 * uses `FailureMeaning.isTemporary`, not `isTemporary`.
 */
export const ask = Effect.fnUntraced(function* <A, E extends Failure>(
  request: Effect.Effect<A, E>,
  { deadlineMillis = 60_000 }: Options = {},
  isTemporary: (failure: E) => boolean = FailureMeaning.isTemporary
): Effect.fn.Return<A, E> {
  const schedule = yield* RetrySchedule.until(deadlineMillis)
  let unknownOutcome: E | undefined
  const attempt = Effect.tapError(request, (failure) =>
    Effect.sync(() => {
      if (FailureMeaning.isOutcomeUnknown(failure)) unknownOutcome = failure
    })
  )
  return yield* attempt.pipe(
    Effect.retry({ schedule, while: (failure) => isTemporary(failure) }),
    Effect.mapError((last) => (FailureMeaning.isTemporary(last) ? (unknownOutcome ?? last) : last))
  )
})
