/** Helpers that run fibers until they block. */
import * as Effect from "effect/Effect"

/** Forks the effect and runs it until it blocks. */
export const start = <A, E, R>(effect: Effect.Effect<A, E, R>) =>
  Effect.forkChild(effect, { startImmediately: true })

/** Yields 200 times, so that all work that does not need time to pass can finish. */
export const settled = Effect.repeat(Effect.yieldNow, { times: 200 })
