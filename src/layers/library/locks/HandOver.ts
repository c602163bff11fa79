/**
 * Keeps a holder's abandoned write out of the next holder's turn (SPEC §23). A lock passes on by a hand-over
 * inside the program, by the deletion of its key, or by the revocation of its lease. None of them may
 * overtake the write.
 *
 * The store does not know which of its writes a holder made, so every abandoned write counts.
 * Proof: `test/layers/library/locks/AbandonedWrites.test.ts`, `InterruptedHolders.test.ts`.
 */
import * as Clock from "effect/Clock"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Option from "effect/Option"
import type { AbandonedWrites, KvStore } from "../../../services/store/KvStore.ts"
import type { Leases } from "../../../services/store/Leases.ts"
import * as RunningClock from "../../base/runtime/RunningClock.ts"

/** Replaces the store's abandoned writes for one holder, which adds the calls that it has left running. */
export const HolderWrites: Context.Reference<AbandonedWrites | undefined> = Context.Reference(
  "sealog/HandOver/HolderWrites",
  { defaultValue: (): AbandonedWrites | undefined => undefined }
)

/** Returns `undefined` if no abandoned write is in flight. */
export const abandonedWritesOf = ({
  abandonedWrites
}: Pick<KvStore["Service"], "abandonedWrites">): AbandonedWrites | undefined =>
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

/** How long a caller that does not queue waits for a release of its own program. */
const releaseMillisMax = 1_000

/** Whether `release` ends soon. The limit also holds in real time, because a test clock may stand still. */
export const isPrompt = (release: Effect.Effect<unknown>): Effect.Effect<boolean> => {
  const wait = Effect.map(RunningClock.timeoutOption(release, releaseMillisMax), Option.isSome)
  const systemClock = Context.get(Context.empty(), Clock.Clock)
  return Effect.raceFirst(wait, Effect.provideService(wait, Clock.Clock, systemClock))
}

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
