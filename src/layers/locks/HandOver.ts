/**
 * Keeps a holder's abandoned write out of the next holder's turn (SPEC §23). A lock passes on by a hand-over
 * inside the program, by the deletion of its key, or by the revocation of its lease. None of them may
 * overtake the write.
 *
 * The store does not know which of its writes a holder made, so every abandoned write counts.
 * Proof: `test/layers/locks/AbandonedWrites.test.ts`, `InterruptedHolders.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import type { AbandonedWrites, KvStore } from "../../services/requests/KvStore.ts"
import type { Leases } from "../../services/requests/Leases.ts"

/** Returns `undefined` if the store knows of no abandoned write in flight. */
export const abandonedWritesOf = ({
  abandonedWrites
}: KvStore["Service"]): AbandonedWrites | undefined =>
  abandonedWrites?.isAnyInFlight === true ? abandonedWrites : undefined

/**
 * Deletes the holder's key behind the abandoned writes, and then calls `depart` to admit a waiter of this
 * program. The deletion follows those writes in the log, so that waiter's reads see them.
 */
export const inOrder = <E>(
  { awaitOrder }: AbandonedWrites,
  deleteKey: Effect.Effect<void, E>,
  depart: () => void
): Effect.Effect<void, E> =>
  Effect.onExit(Effect.andThen(awaitOrder, deleteKey), (exit) =>
    // Only the closing of the layer interrupts a release.
    Exit.hasInterrupts(exit)
      ? Effect.forkDetach(Effect.map(awaitOrder, depart))
      : Effect.sync(depart)
  )

/** Makes a revocation wait for the abandoned writes. If its caller gives up first, the lease expires. */
export const revokingInOrder = (
  store: KvStore["Service"],
  leases: Leases["Service"]
): Leases["Service"] => ({
  ...leases,
  revoke: (leaseId) =>
    Effect.suspend(() =>
      Effect.andThen(abandonedWritesOf(store)?.awaitOrder ?? Effect.void, leases.revoke(leaseId))
    )
})
