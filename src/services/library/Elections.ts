/** Elects one leader among many processes, and lets every process find that leader (SPEC §23). */
import * as Context from "effect/Context"
import type * as Effect from "effect/Effect"
import type * as Stream from "effect/Stream"
import type { LockLost } from "../../domain/store/lease/Errors.ts"
import type { Held, LockFailure } from "./Locks.ts"

/** The current leader of an election, with its fencing token. */
export interface Leading extends Pick<Held, "fencing"> {
  /** The value that the leader published, such as its address. */
  readonly value: string
}

/**
 * Elects one leader among your own processes, and lets every process find that leader (SPEC §23).
 * `SealogLocks.elections` provides this service. These elections are independent of the cluster's Raft
 * leader, which `Leadership` reports.
 */
export class Elections extends Context.Service<
  Elections,
  {
    /**
     * Waits to become the leader, in order of arrival, and then runs `lead`. If this process may have lost
     * the leadership, interrupts `lead` and fails with `LockLost`. While this process leads, the method
     * `leader` reports `value` to every process. For example, `value` can be this process's address.
     *
     * `lead` gets a scope that closes with the leadership, and not the caller's scope. To keep a lease or a
     * fiber longer, give it an outer scope with `Scope.provide`.
     */
    readonly campaign: <A, E, R>(
      name: string,
      value: string,
      lead: (held: Held) => Effect.Effect<A, E, R>
    ) => Effect.Effect<A, E | LockFailure | LockLost, R>
    /** Returns the current leader, or `undefined` if there is none. */
    readonly leader: (name: string) => Effect.Effect<Leading | undefined, LockFailure>
    /** Streams the current leader, and then every change of leader. */
    readonly leaders: (name: string) => Stream.Stream<Leading | undefined, LockFailure>
  }
>()("sealog/Elections") {}
