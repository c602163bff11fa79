/**
 * The *administration turn*: a lock on the leader. It serializes changes to the membership, the encryption
 * and the level (SPEC §12, §14, §15).
 *
 * Before such a change, the leader checks that every member supports the change. The lock prevents a new
 * member from joining after the check but before the change. An ordinary removal needs no lock, because
 * it cannot invalidate the check.
 *
 * Once a cutover marker or a membership change is proposed under the lock, the lock stays held until the
 * proposal's outcome is known.
 *
 * A node can lose the leadership while it holds the lock. Each proposal therefore carries the leader's term,
 * and is refused in any other term.
 * Proof: `test/layers/membership/AdminLock.test.ts`.
 */
import * as Context from "effect/Context"
import type * as Effect from "effect/Effect"
import type { CutoverInFlight } from "../../domain/encryption/Errors.ts"
import type { MembershipChangeInProgress } from "../../domain/membership/members/Errors.ts"

/**
 * The kind of operation that holds the administration turn (the leader's lock for administrative changes).
 */
export type TurnHolder = "cutover" | "encryption" | "membership"

export interface Turn {
  /**
   * Releases the lock. A second call does nothing. If you have called `keep`, the lock stays held until you
   * also call the function returned by `keep`.
   */
  readonly end: () => void
  /**
   * Keeps the lock held, even after `end`, until the returned function is called. Use this while a proposed
   * entry has no outcome yet.
   */
  readonly keep: () => () => void
}

export class AdminLock extends Context.Service<
  AdminLock,
  {
    /**
     * Acquires the lock. Use this as the acquire step of a resource.
     *
     * If the lock is held, the call waits for at most the proposal time-out, and the wait can be interrupted.
     * There is one exception: a cutover fails at once if another cutover holds the lock.
     *
     * After a time-out, the error is `MembershipChangeInProgress` if a membership change holds the lock, and
     * `CutoverInFlight` otherwise.
     */
    readonly take: (
      holder: TurnHolder
    ) => Effect.Effect<Turn, CutoverInFlight | MembershipChangeInProgress>
  }
>()("sealog/AdministrationTurn") {}
