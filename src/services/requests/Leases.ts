/** Leases: keys that go with whoever has put them (SPEC §23). */
import * as Context from "effect/Context"
import type * as Effect from "effect/Effect"
import type { LeaderLost } from "../../domain/engine/Errors.ts"
import type { AccessDenied } from "../../domain/grants/Errors.ts"
import type { LeaseId } from "../../domain/Ids.ts"
import type { LeaseTimeOutOfRange, LeaseUnknown, TooManyLeases } from "../../domain/lease/Errors.ts"
import type { UpgradeUnfinished } from "../../domain/watch/Errors.ts"
import type { ProposeFailure } from "./Coordinator.ts"

/** A lease, as the leader knows it. */
export interface LeaseStatus {
  readonly leaseId: LeaseId
  /** How long it lives after it was kept alive. */
  readonly ttlMillis: number
  /** Until it ends, if nobody keeps it alive. */
  readonly remainingMillis: number
  readonly keyCount: number
}

export interface GrantOptions {
  /** From 1 second to 30 days. */
  readonly ttlMillis: number
  /** 128 random bits that you draw: granted once, however often it is asked for. */
  readonly leaseId: LeaseId
}

export type LeaseFailure = ProposeFailure | LeaderLost | AccessDenied

export class Leases extends Context.Service<
  Leases,
  {
    /** Its time begins when this is called, at the earliest. The answer names it: a client's is its own. */
    readonly grant: (
      options: GrantOptions
    ) => Effect.Effect<
      { readonly leaseId: LeaseId },
      LeaseFailure | LeaseTimeOutOfRange | TooManyLeases | UpgradeUnfinished
    >
    /**
     * Gives it its full time again, counted from this call: nothing is written. Its keys are there for as
     * long, whoever leads meanwhile.
     */
    readonly keepAlive: (
      leaseId: LeaseId
    ) => Effect.Effect<{ readonly ttlMillis: number }, LeaseFailure | LeaseUnknown>
    /** Ends it, and removes its keys. `wasThere` is false if it had ended. */
    readonly revoke: (
      leaseId: LeaseId
    ) => Effect.Effect<{ readonly wasThere: boolean }, LeaseFailure>
    /** All of them; of a client those that it was granted. */
    readonly list: Effect.Effect<ReadonlyArray<LeaseStatus>, LeaseFailure>
  }
>()("sealog/Leases") {}
