/**
 * A lock on the leader that serializes changes to the membership and to what the members must support
 * (SPEC §12, §14, §15).
 *
 * No member may join between a check of the capability gate and the proposal that depends on it. No other
 * check may start while a marker or a membership entry is in flight. A removal needs no turn, because it adds
 * no unchecked member. The turn is local to this node and does not prove leadership, so each proposal carries
 * the term in which it was decided.
 * Proof: `test/layers/administration/AdministrationTurn.test.ts`.
 */
import * as Context from "effect/Context"
import type * as Effect from "effect/Effect"
import type { CutoverInFlight } from "../../domain/encryption/Errors.ts"
import type { MembershipChangeInProgress } from "../../domain/members/Errors.ts"

/** The kind of operation that holds the turn. */
export type TurnHolder = "cutover" | "encryption" | "membership"

export interface Turn {
  /** Releases the taker's hold on the turn. Calling it again does nothing. */
  readonly end: () => void
  /** Extends the turn until the returned function is called. Use it while an entry is in flight. */
  readonly keep: () => () => void
}

export class AdministrationTurn extends Context.Service<
  AdministrationTurn,
  {
    /**
     * Takes the turn; use it as the acquisition of a resource. Waits interruptibly for the turn to be free,
     * up to the proposal time-out. Then fails with `MembershipChangeInProgress` if a membership change holds
     * the turn, and otherwise with `CutoverInFlight`. A second cutover is rejected at once.
     */
    readonly take: (
      holder: TurnHolder
    ) => Effect.Effect<Turn, CutoverInFlight | MembershipChangeInProgress>
  }
>()("sealog/AdministrationTurn") {}
