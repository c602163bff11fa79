/** Leases. The keys attached to a lease are removed when the holder stops renewing the lease (SPEC §23). */
import * as Context from "effect/Context"
import type * as Effect from "effect/Effect"
import type { LeaseId } from "../../domain/Ids.ts"
import type { AccessDenied } from "../../domain/membership/grants/Errors.ts"
import type { LeaderLost } from "../../domain/replication/engine/Errors.ts"
import type {
  LeaseTimeOutOfRange,
  LeaseUnknown,
  TooManyLeases
} from "../../domain/store/lease/Errors.ts"
import type { UpgradeUnfinished } from "../../domain/store/watch/Errors.ts"
import type { ProposeFailure } from "./Coordinator.ts"

/** A lease, as the leader knows it. */
export interface LeaseStatus {
  /** The id to pass to `keepAlive`, to `revoke`, or as `lease` to a put. */
  readonly leaseId: LeaseId
  /** How long the lease lives after each renewal. */
  readonly ttlMillis: number
  /** The time until the lease expires, unless it is renewed. */
  readonly remainingMillis: number
  /** The number of keys that are removed when the lease ends. */
  readonly keyCount: number
}

/** Describes a new lease. */
export interface GrantOptions {
  /** How long the lease lives without a renewal, from 1 second to 30 days. */
  readonly ttlMillis: number
  /** A new id from `LeaseId.random`. Repeated calls to `grant` with the same id create only one lease. */
  readonly leaseId: LeaseId
}

/** The errors that every call of `Leases` can fail with. */
export type LeaseFailure = ProposeFailure | LeaderLost | AccessDenied

/**
 * Grants and renews leases (SPEC §23). When the holder stops renewing a lease, the keys that are attached to
 * the lease are removed. `SealogLeases.keep` grants, renews and revokes a lease for you.
 */
export class Leases extends Context.Service<
  Leases,
  {
    /**
     * Grants a lease. The lease lasts at least `ttlMillis` from the start of this call. Use the returned id
     * for later calls. For a remote client, the returned id differs from the requested id, because the
     * returned id also encodes which client owns the lease.
     */
    readonly grant: (
      options: GrantOptions
    ) => Effect.Effect<
      { readonly leaseId: LeaseId },
      LeaseFailure | LeaseTimeOutOfRange | TooManyLeases | UpgradeUnfinished
    >
    /**
     * Restarts the lease's time to live, counted from this call. The keys stay for at least that long, even
     * if the leader changes.
     *
     * A renewal writes to the Raft log only if a leader has recorded the lease's remaining time there, which
     * is not the usual case. The renewal then writes an entry that restores the full time to live.
     */
    readonly keepAlive: (
      leaseId: LeaseId
    ) => Effect.Effect<{ readonly ttlMillis: number }, LeaseFailure | LeaseUnknown>
    /** Ends the lease and removes its keys. `wasThere` is false if the lease had already ended. */
    readonly revoke: (
      leaseId: LeaseId
    ) => Effect.Effect<{ readonly wasThere: boolean }, LeaseFailure>
    /** Lists the leases. A remote client sees only its own leases, unless it has the role `admin`. */
    readonly list: Effect.Effect<ReadonlyArray<LeaseStatus>, LeaseFailure>
    /**
     * Meant only for Sealog itself. On an embedded node, the lease ids of locks and queue items begin with
     * these digits, so that the node's next start can end those leases.
     */
    readonly ownIdPrefix?: string | undefined
  }
>()("sealog/Leases") {}
