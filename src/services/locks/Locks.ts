/** Locks that free themselves: over as many processes as there are (SPEC §23). */
import * as Context from "effect/Context"
import type * as Effect from "effect/Effect"
import type * as Scope from "effect/Scope"
import type { Revision } from "../../domain/Ids.ts"
import type { PutRefusal, RangeRefusal } from "../../domain/kv/Errors.ts"
import type { LockLost } from "../../domain/lease/Errors.ts"
import type { KvReadFailure, KvWriteFailure } from "../requests/KvStore.ts"
import type { Leases } from "../requests/Leases.ts"
import type { WatchFailure } from "../requests/Watch.ts"

/** A place that nobody else has at the time. */
export interface Held {
  /**
   * Greater than that of everybody who had it before: give it to whatever you change elsewhere, and have that
   * refuse a smaller one. A process that was paused may not know yet that it has lost the lock.
   */
  readonly fencing: Revision
  /**
   * Returns when the lock is lost, or is about to be: see `grace` of the layer. Absent in doubles that were
   * written for earlier releases.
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
     * Waits for its turn, in order of arrival, and runs `use` as the only one. `use` is interrupted when the
     * lock is lost, because the cluster was out of reach for too long: `LockLost`.
     */
    readonly withLock: <A, E, R>(
      name: string,
      use: (held: Held) => Effect.Effect<A, E, R>
    ) => Effect.Effect<A, E | LockFailure | LockLost, R>
    /**
     * Holds it until the scope closes. A loss is logged and interrupts the calling fiber; the scope then
     * closes with the defect `LockLost`. In a layer that fiber may have ended: race your work against
     * {@link Held.lost}. If no fiber was notified, the defect appears whenever the scope closes.
     */
    readonly take: (name: string) => Effect.Effect<Held, LockFailure, Scope.Scope>
  }
>()("sealog/Locks") {}
