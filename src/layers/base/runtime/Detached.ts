/**
 * Runs a request in a fiber of its own, so that an interrupted caller does not wait for the request's
 * cancellation. On a busy or dead connection, the cancellation is as late as the answer.
 *
 * Proof: `test/layers/base/wire/Liveness.test.ts`, `test/layers/client/LeasesClient.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"

export const run = <A, E, R>(request: Effect.Effect<A, E, R>): Effect.Effect<A, E, R> =>
  Effect.acquireUseRelease(
    Effect.forkDetach(Effect.interruptible(request), { startImmediately: true }),
    Fiber.join,
    (fiber) => Effect.sync(() => fiber.interruptUnsafe())
  )
