/**
 * Requests that may be asked again whatever became of them, because what they ask for comes to be once:
 * the two enables (SPEC §12). Asked until it is known, as an operator would, and with a bound.
 *
 * What must never happen: a write without a session asked again here; a definite refusal hidden behind
 * another attempt. Proof: `test/layers/client/Idempotent.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as FailureMeaning from "../../domain/api/FailureMeaning.ts"
import * as Pauses from "./Pauses.ts"

export interface Options {
  /** After this no further attempt begins; the one under way is waited for. */
  readonly deadlineMillis?: number
}

interface Failure {
  readonly _tag: string
}

/** Fails with what leaves the outcome open, if anything did, else with the last refusal. */
export const ask = Effect.fnUntraced(function* <A, E extends Failure>(
  request: Effect.Effect<A, E>,
  { deadlineMillis = 60_000 }: Options = {}
): Effect.fn.Return<A, E> {
  const schedule = yield* Pauses.until(deadlineMillis)
  let open: E | undefined
  const attempt = Effect.tapError(request, (failure) =>
    Effect.sync(() => {
      if (FailureMeaning.isOpen(failure)) open = failure
    })
  )
  return yield* attempt.pipe(
    Effect.retry({ schedule, while: FailureMeaning.passes }),
    Effect.mapError((last) => (FailureMeaning.passes(last) ? (open ?? last) : last))
  )
})
