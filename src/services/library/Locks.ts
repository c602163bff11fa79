/** Distributed locks, which are released automatically when their holder dies (SPEC §23). */
import * as Context from "effect/Context"
import type * as Effect from "effect/Effect"
import type * as Option from "effect/Option"
import type * as Scope from "effect/Scope"
import type { Revision } from "../../domain/Ids.ts"
import type { PutRefusal, RangeRefusal } from "../../domain/store/kv/Errors.ts"
import type { LockLost } from "../../domain/store/lease/Errors.ts"
import type { KvReadFailure, KvWriteFailure } from "../store/KvStore.ts"
import type { Leases } from "../store/Leases.ts"
import type { WatchFailure } from "../store/Watch.ts"

/** A lock that the caller holds exclusively. */
export interface Held {
  /**
   * A fencing token, greater than the token of every earlier holder. A paused process might not know that it
   * has lost the lock. So send the token with every write to an external system, and have that system reject
   * older tokens.
   */
  readonly fencing: Revision
  /** Completes when the lock is lost or about to be lost (see the layer's `grace` option). */
  readonly lost: Effect.Effect<void>
}

/**
 * The errors that can end the wait for a lock or an election. If a lock is lost after it was acquired, the
 * error is `LockLost` instead.
 */
export type LockFailure =
  | PutRefusal
  | RangeRefusal
  | KvReadFailure
  | KvWriteFailure
  | WatchFailure
  | Effect.Error<ReturnType<Leases["Service"]["grant"]>>

/**
 * Distributed locks, which are released automatically when their holder dies (SPEC §23). `SealogLocks.layer`
 * provides this service, and `SealogLocks.withLock` is the short way to use it. A lock is not re-entrant.
 */
export class Locks extends Context.Service<
  Locks,
  {
    /**
     * Waits for the lock, in order of arrival, and runs `use` while holding it. If the cluster is unreachable
     * for so long that the lock is lost, interrupts `use` and fails with `LockLost`. If `use` blocks the
     * thread for that long, the call fails after `use` has completed.
     *
     * `use` gets a scope that closes with the lock, and not the caller's scope. To keep a lease or a fiber
     * longer, give it an outer scope with `Scope.provide`.
     */
    readonly withLock: <A, E, R>(
      name: string,
      use: (held: Held) => Effect.Effect<A, E, R>
    ) => Effect.Effect<A, E | LockFailure | LockLost, R>
    /**
     * Like `withLock`, but returns `None` at once if another caller holds the lock or waits for it.
     * `use` gets a scope that closes with the lock.
     */
    readonly withLockIfAvailable: <A, E, R>(
      name: string,
      use: (held: Held) => Effect.Effect<A, E, R>
    ) => Effect.Effect<Option.Option<A>, E | LockFailure | LockLost, R>
    /**
     * Holds the lock until the scope closes. If the lock is lost, the loss is logged, the calling fiber is
     * interrupted, and the scope closes with the defect `LockLost`.
     *
     * If you take the lock while building a layer, the calling fiber may end while the lock is still held.
     * Losing the lock then interrupts nothing, and the defect appears only when the scope closes. To stop
     * your work in time, race it against {@link Held.lost}.
     */
    readonly take: (name: string) => Effect.Effect<Held, LockFailure, Scope.Scope>
  }
>()("sealog/Locks") {}
