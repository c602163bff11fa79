/** Keeps the failure of a request with several entries true. Proof: `SlotChange.test.ts`. */
import * as Effect from "effect/Effect"
import { LeaderLost } from "../../domain/replication/engine/Errors.ts"
import * as FailureMeaning from "../../domain/server/api/FailureMeaning.ts"

/**
 * Runs the rest of a request that has already changed something. A refusal would claim that nothing was done,
 * so it becomes an unknown outcome, which callers retry.
 */
export const after = <A, E extends { readonly _tag: string; readonly message: string }>(
  change: string,
  rest: Effect.Effect<A, E>
): Effect.Effect<A, E | LeaderLost> =>
  Effect.mapError(rest, (failure) =>
    FailureMeaning.isOutcomeUnknown(failure)
      ? failure
      : new LeaderLost({
          leader: 0,
          cause: `${change}, but the next step failed with ${failure._tag}`
        })
  )
