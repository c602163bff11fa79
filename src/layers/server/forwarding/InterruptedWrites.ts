/**
 * Notes whether a write that was interrupted on this node may still be applied (SPEC §23).
 *
 * An interruption withdraws a write, also at the leader, unless the write has its place in the log. A node
 * proposes or forwards its writes in order. So a later write never overtakes an interrupted write, and its
 * success shows that the interrupted write was applied before it, or never will be.
 * Proof: `test/layers/library/locks/AbandonedWrites.test.ts`.
 */
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Layer from "effect/Layer"
import type { AbandonedWrites } from "../../../services/store/KvStore.ts"

export class InterruptedWrites extends Context.Service<
  InterruptedWrites,
  {
    /** Wraps a write. The write must succeed only through an entry of the log. */
    readonly track: <A, E>(write: Effect.Effect<A, E>) => Effect.Effect<A, E>
    readonly abandonedWrites: AbandonedWrites
  }
>()("sealog/InterruptedWrites") {}

/** The key-value store and the program's own state machine share one instance, as they share the log. */
export const layer: Layer.Layer<InterruptedWrites> = Layer.sync(InterruptedWrites, () => {
  let interruptedCount = 0
  /** How many of the interruptions came before the start of a write that has succeeded. */
  let passedCount = 0
  return {
    track: (write) =>
      Effect.suspend(() => {
        const countAtStart = interruptedCount
        return Effect.onExit(write, (exit) => {
          if (Exit.isSuccess(exit)) passedCount = Math.max(passedCount, countAtStart)
          else if (Exit.hasInterrupts(exit)) interruptedCount += 1
          return Effect.void
        })
      }),
    abandonedWrites: {
      get isAnyInFlight() {
        return passedCount < interruptedCount
      },
      awaitOrder: Effect.void
    }
  }
})
