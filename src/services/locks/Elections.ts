/** One leader among many processes, known to all (SPEC §23). */
import * as Context from "effect/Context"
import type * as Effect from "effect/Effect"
import type * as Stream from "effect/Stream"
import type { LockLost } from "../../domain/lease/Errors.ts"
import type { Held, LockFailure } from "./Locks.ts"

export interface Leading extends Held {
  /** What it has said of itself: an address, say. */
  readonly value: string
}

export class Elections extends Context.Service<
  Elections,
  {
    /**
     * Waits until it leads, in order of arrival, and runs `lead` as the only one. `lead` is interrupted when
     * another one may lead: `LockLost`. `value` is for all who ask who leads.
     */
    readonly campaign: <A, E, R>(
      name: string,
      value: string,
      lead: (held: Held) => Effect.Effect<A, E, R>
    ) => Effect.Effect<A, E | LockFailure | LockLost, R>
    /** Who leads; nobody at the moment if `undefined`. */
    readonly leader: (name: string) => Effect.Effect<Leading | undefined, LockFailure>
    /** Who leads, now and from here on. */
    readonly leaders: (name: string) => Stream.Stream<Leading | undefined, LockFailure>
  }
>()("sealog/Elections") {}
