/**
 * One time-out for many calls, each on its caller's `RunningClock`. All calls may wait equally long, so the
 * oldest is due first, and one timer serves all calls on a clock. A call that ends in time usually neither
 * sets nor clears a timer, which would be much of the cost of a put or a get.
 *
 * Proof: `test/layers/runtime/SharedTimeout.test.ts`.
 */
import * as Clock from "effect/Clock"
import * as Duration from "effect/Duration"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import type * as Scope from "effect/Scope"
import * as RunningClock from "./RunningClock.ts"

/** Runs `effect`. If it takes too long, interrupts it, waits for its end, and runs `orElse`. */
export type SharedTimeout = <A, E, B, F>(
  effect: Effect.Effect<A, E>,
  orElse: () => Effect.Effect<B, F>
) => Effect.Effect<A | B, E | F>

/** The deadline of each waiting call, the oldest first. */
type Deadlines = Map<Fiber.Fiber<unknown, unknown>, number>

interface Timer {
  readonly deadlines: Deadlines
  readonly fiber: Fiber.Fiber<void>
}

/** Calls still time out after the scope has closed, but a timer then ends with the last of them. */
export const make = Effect.fnUntraced(function* (
  millis: number
): Effect.fn.Return<SharedTimeout, never, Scope.Scope> {
  const runFork = Effect.runForkWith(yield* Effect.context<never>())
  /** Holds only the timers that run. */
  const timers = new Map<Clock.Clock, Timer>()
  let isClosed = false

  const startTimer = (clock: Clock.Clock): Timer => {
    const deadlines: Deadlines = new Map()
    const expireAfter = (sleepMillis: number): Effect.Effect<void> =>
      Effect.flatMap(clock.sleep(Duration.millis(sleepMillis)), () => {
        const wokenAt = RunningClock.nowMillisUnsafe(clock)
        for (const [call, deadline] of deadlines) {
          if (Math.round(deadline - wokenAt) > 0)
            return expireAfter(deadline - RunningClock.nowMillisUnsafe(clock))
          deadlines.delete(call)
          // The caller resumes at once. If its callback throws, that must not end the timer.
          runFork(Fiber.interrupt(call))
        }
        timers.delete(clock)
        return Effect.void
      })
    const timer = { deadlines, fiber: runFork(expireAfter(millis)) }
    timers.set(clock, timer)
    return timer
  }
  const stopUnusedTimers = (): void => {
    for (const [clock, { deadlines, fiber }] of timers) {
      if (deadlines.size > 0) continue
      timers.delete(clock)
      fiber.interruptUnsafe()
    }
  }
  yield* Effect.addFinalizer(() =>
    Effect.sync(() => {
      isClosed = true
      stopUnusedTimers()
    })
  )

  return <A, E, B, F>(effect: Effect.Effect<A, E>, orElse: () => Effect.Effect<B, F>) =>
    Effect.withFiber((caller) =>
      Effect.callback<A | B, E | F>((resume) => {
        const call = Effect.runForkWith(caller.context)(effect)
        const clock = caller.getRef(Clock.Clock)
        const { deadlines } = timers.get(clock) ?? startTimer(clock)
        deadlines.set(call, RunningClock.nowMillisUnsafe(clock) + millis)
        call.addObserver((exit) => {
          if (!deadlines.delete(call)) return resume(Effect.suspend(orElse))
          if (isClosed) stopUnusedTimers()
          resume(exit)
        })
        return Fiber.interrupt(call)
      })
    )
})
