/**
 * Fetches a peer's state while this member's engine and transport are not running (SPEC §26). A node without
 * this service never rebuilds its state.
 */
import * as Context from "effect/Context"
import type * as Effect from "effect/Effect"
import type { Member } from "../../domain/membership/members/Member.ts"
import type { Peer, Receiver } from "./Transport.ts"

export class StatePull extends Context.Service<
  StatePull,
  {
    /**
     * Passes the donor's state to `receive`, and returns after `receive` has ended. `own` is this node's
     * member record. Fails if the donor offers no state. Every wait has a time-out.
     */
    readonly pull: (
      ends: { readonly donor: Peer; readonly own: Member | undefined },
      receive: NonNullable<Receiver["snapshot"]>
    ) => Effect.Effect<void, Error>
  }
>()("sealog/StatePull") {}
