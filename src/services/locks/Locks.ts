/** Distributed locks, which are released automatically when their holder dies (SPEC §23). */
import * as Context from "effect/Context"
import type * as Effect from "effect/Effect"
import type * as Scope from "effect/Scope"
import type { Revision } from "../../domain/Ids.ts"
import type { PutRefusal, RangeRefusal } from "../../domain/kv/Errors.ts"
import type { LockLost } from "../../domain/lease/Errors.ts"
import type { KvReadFailure, KvWriteFailure } from "../requests/KvStore.ts"
import type { Leases } from "../requests/Leases.ts"
import type { WatchFailure } from "../requests/Watch.ts"

/** A lock that the caller holds exclusively. */
export interface Held {
  /**
   * A number greater than that of every earlier holder. Pass it to any external system that you change, and
   * have that system reject smaller numbers. A paused process may not yet know that it has lost the lock.
   */
  readonly fencing: Revision
  /**
   * Completes when the lock is lost or about to be lost; see the layer's `grace` option. Optional only
   * because test doubles written for earlier releases lack it.
   */
  readonly lost?: Effect.Effect<void>
}

export type LockFailure =
  | PutRefusal
  | RangeRefusal
  | KvReadFailure
  | KvWriteFailure
  | WatchFailure
  | Effect.Error<ReturnType<Leases["Service"]["grant"]>>

export class Locks extends Context.Service<
  Locks,
  {
    /**
     * Waits for the lock, in order of arrival, and runs `use` while holding it. If the cluster is unreachable
     * for so long that the lock is lost, interrupts `use` and fails with `LockLost`.
     */
    readonly withLock: <A, E, R>(
      name: string,
      use: (held: Held) => Effect.Effect<A, E, R>
    ) => Effect.Effect<A, E | LockFailure | LockLost, R>
    /**
     * Holds the lock until the scope closes. A loss is logged and interrupts the calling fiber; the scope
     * then closes with the defect `LockLost`. In a layer, that fiber may have ended, so race your work
     * against {@link Held.lost}. If no fiber was notified, the defect appears whenever the scope closes.
     */
    readonly take: (name: string) => Effect.Effect<Held, LockFailure, Scope.Scope>
  }
>()("sealog/Locks") {}
