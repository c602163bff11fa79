/**
 * A loop that shares the thread while it is busy, and costs no turn of the event loop when it falls idle.
 *
 * Proof: `test/layers/base/runtime/WorkLoop.test.ts`.
 */
import * as Effect from "effect/Effect"

/** Repeats `step`, which must begin by waiting whenever `hasWork` is false. */
export const forever = <E, R>(
  step: Effect.Effect<unknown, E, R>,
  hasWork: () => boolean
): Effect.Effect<never, E, R> =>
  Effect.forever(
    Effect.flatMap(step, () => (hasWork() ? Effect.yieldNow : Effect.void)),
    { disableYield: true }
  )
