/** Background work that repeats. Proof: `test/layers/runtime/Periodic.test.ts`. */
import * as Effect from "effect/Effect"
import type * as Fiber from "effect/Fiber"
import type * as Scope from "effect/Scope"

/** Runs `task` after each pause of `millis`, until the scope closes. */
export const every = <R>(
  millis: number,
  task: Effect.Effect<unknown, never, R>
): Effect.Effect<Fiber.Fiber<never>, never, R | Scope.Scope> =>
  Effect.forkScoped(Effect.forever(Effect.andThen(Effect.sleep(millis), task)))
