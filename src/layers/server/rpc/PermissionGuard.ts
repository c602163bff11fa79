/**
 * Runs work on behalf of a caller, for as long as the caller has permission for that work (SPEC §21).
 *
 * If the caller loses access while the work is waiting, the work does not continue. Proof:
 * `test/layers/server/rpc/Authorization.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as AccessPolicy from "../../../domain/membership/access/AccessPolicy.ts"
import type { Access } from "../../../domain/membership/grants/Access.ts"
import { AccessDenied } from "../../../domain/membership/grants/Errors.ts"
import { stillAllowed } from "../../../services/server/RequestCaller.ts"

export interface CallerRequest {
  readonly caller: AccessPolicy.Caller
  /** The tag of the request. */
  readonly request: string
  readonly payload: unknown
}

/** Returns an effect that authorizes the request against the current grants each time it runs. */
export const judge = (
  current: () => Access,
  { caller, payload, request }: CallerRequest
): Effect.Effect<void, AccessDenied> =>
  Effect.suspend(() => {
    const refusal = AccessPolicy.refusalOf(current(), caller, request, payload)
    return refusal === undefined ? Effect.void : Effect.fail(refusal)
  })

/**
 * Runs `work`, and provides `check` so that `work` can recheck the caller's access after each wait. A failed
 * check becomes a defect, which {@link refusalFails} turns back into a failure.
 */
export const whileAllowed =
  (check: Effect.Effect<void, AccessDenied>) =>
  <A, E, R>(work: Effect.Effect<A, E, R>): Effect.Effect<A, E, R> =>
    Effect.provideService(work, stillAllowed, Effect.orDie(check))

/**
 * Turns an `AccessDenied` defect into a failure, and passes the error to `onRefusal`. The defect comes from
 * this node, or from a leader that has applied newer grants.
 */
export const refusalFails = <A, E, R>(
  work: Effect.Effect<A, E, R>,
  onRefusal?: (refusal: AccessDenied) => void
): Effect.Effect<A, E | AccessDenied, R> =>
  Effect.catchDefect(work, (defect) => {
    if (!(defect instanceof AccessDenied)) return Effect.die(defect)
    onRefusal?.(defect)
    return Effect.fail(defect)
  })
