/**
 * To listen by a name while names cannot be looked up: after a power cut a machine may be up before its
 * resolver.
 *
 * What must never happen: a service that stays down because of that, or a wait without a bound. Proof:
 * `test/layers/socket/NameLookup.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Schedule from "effect/Schedule"
import type { ListenFailure } from "../../domain/api/Errors.ts"

const pauseMillis = 1_000
/** Then the process ends, with an exit code after which a service manager starts it again. */
const waitMillisMax = 60_000

/** The resolver says that it may know the name later. */
export const isForNow = ({ cause }: ListenFailure): boolean => cause.includes("EAI_AGAIN")

/** Tries again while names cannot be looked up, for a minute, and says so. */
export const awaited = <A, R>(
  listening: Effect.Effect<A, ListenFailure, R>
): Effect.Effect<A, ListenFailure, R> => {
  const told = (failure: ListenFailure) =>
    isForNow(failure) ? Effect.logWarning(`${failure.message}; tries again`) : Effect.void
  return listening.pipe(
    Effect.tapError(told),
    Effect.retry({
      while: isForNow,
      schedule: Schedule.spaced(pauseMillis),
      times: waitMillisMax / pauseMillis
    })
  )
}
