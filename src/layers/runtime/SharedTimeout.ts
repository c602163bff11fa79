/**
 * One time-out for many calls, on the `RunningClock` of the fiber that makes it. All calls may wait equally
 * long, so the oldest is due first, and one timer serves them all. A call that ends in time usually neither
 * sets nor clears a timer, which would be much of the cost of a put or a get.
 *
 * Proof: `test/layers/runtime/SharedTimeout.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import type * as Scope from "effect/Scope"
import * as RunningClock from "./RunningClock.ts"

/** Runs `effect`. If it takes too long, interrupts it, waits for its end, and runs `orElse`. */
export type SharedTimeout = <A, E, B, F>(
  effect: Effect.Effect<A, E>,
  orElse: () => Effect.Effect<B, F>
) => Effect.Effect<A | B, E | F>

/** Calls still time out after the scope has closed, but the timer then ends with the last of them. */
export const make = Effect.fnUntraced(function* (
  millis: number
): Effect.fn.Return<SharedTimeout, never, Scope.Scope> {
  const nowMillis = yield* RunningClock.now
  const runFork = Effect.runForkWith(yield* Effect.context<never>())
  /** The deadline of each waiting call, the oldest first. */
  const deadlines = new Map<Fiber.Fiber<unknown, unknown>, number>()
  let timer: Fiber.Fiber<void> | undefined
  let isClosed = false

  const expireAfter = (sleepMillis: number): Effect.Effect<void> =>
    Effect.flatMap(Effect.sleep(sleepMillis), () => {
      const wokenAt = nowMillis()
      for (const [call, deadline] of deadlines) {
        if (Math.round(deadline - wokenAt) > 0) return expireAfter(deadline - nowMillis())
        deadlines.delete(call)
        call.interruptUnsafe()
      }
      timer = undefined
      return Effect.void
    })
  const stopIfUnused = (): void => {
    if (!isClosed || deadlines.size > 0) return
    timer?.interruptUnsafe()
    timer = undefined
  }
  yield* Effect.addFinalizer(() =>
    Effect.sync(() => {
      isClosed = true
      stopIfUnused()
    })
  )

  return <A, E, B, F>(effect: Effect.Effect<A, E>, orElse: () => Effect.Effect<B, F>) =>
    Effect.withFiber(({ context }) =>
      Effect.callback<A | B, E | F>((resume) => {
        const call = Effect.runForkWith(context)(effect)
        deadlines.set(call, nowMillis() + millis)
        timer ??= runFork(expireAfter(millis))
        call.addObserver((exit) => {
          if (!deadlines.delete(call)) return resume(Effect.suspend(orElse))
          stopIfUnused()
          resume(exit)
        })
        return Fiber.interrupt(call)
      })
    )
})
