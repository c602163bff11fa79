/**
 * Keeps a lease alive for as long as a scope is open. Proof: `test/layers/library/locks/WithLock.test.ts`.
 */
import type * as Duration from "effect/Duration"
import * as Effect from "effect/Effect"
import type * as Scope from "effect/Scope"
import { type DurationText, millisOfInput } from "../../../domain/DurationText.ts"
import type { LeaseId } from "../../../domain/Ids.ts"
import type { Leases } from "../../../services/store/Leases.ts"
import * as HeldLease from "./HeldLease.ts"

/** A lease that {@link keep} renews in the background. */
export interface KeptLease {
  /** The id of the lease. To attach a key to the lease, pass this id as the `lease` option of `put`. */
  readonly leaseId: LeaseId
  /**
   * Completes once the lease may have expired. `keep` does not replace a lost lease. To stop your work when
   * the lease is lost, race the work against this effect.
   */
  readonly lost: Effect.Effect<void>
}

/** Why the lease could not be granted. */
export type KeepFailure = Effect.Error<ReturnType<Leases["Service"]["grant"]>>

/**
 * Grants a lease, renews it in the background, and revokes it when the scope closes. If the process dies, the
 * keys attached to the lease are deleted after `ttl`. `ttl` must be between 1 second and 30 days.
 */
export const keep = Effect.fnUntraced(function* (
  ttl: Duration.Input | DurationText
): Effect.fn.Return<KeptLease, KeepFailure, Leases | Scope.Scope> {
  const { leaseId, lost } = yield* HeldLease.make({ ttlMillis: millisOfInput(ttl) })
  const warn = Effect.logWarning(
    "a lease was lost, so the cluster removes the keys attached to that lease; grant a new lease"
  )
  yield* Effect.forkScoped(Effect.andThen(lost, warn))
  return { leaseId, lost }
})
