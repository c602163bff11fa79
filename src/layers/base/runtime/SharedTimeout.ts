/**
 * One time-out for many calls, each on its caller's `RunningClock`. The oldest call is usually due first,
 * so one timer serves all calls on a clock. A call that ends in time then neither sets nor clears a timer,
 * which would be much of the cost of a put or a get. A call that is due before an older one sets a timer.
 *
 * Proof: `test/layers/base/runtime/SharedTimeout.test.ts`.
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
  orElse: () => Effect.Effect<B, F>,
  callMillis?: number
) => Effect.Effect<A | B, E | F>

/** The deadline of each waiting call, the oldest first. */
type Deadlines = Map<Fiber.Fiber<unknown, unknown>, number>

interface Timer {
  readonly deadlines: Deadlines
  readonly fiber: Fiber.Fiber<void>
  latestDeadline: number
}

/** Timers are no more precise than this. */
const toleranceMillis = 1

/**
 * `millis` is the default of `callMillis`. Calls still time out after the scope has closed, but a timer then
 * ends with the last of them.
 */
export const make = Effect.fnUntraced(function* (
  millis: number
): Effect.fn.Return<SharedTimeout, never, Scope.Scope> {
  const runFork = Effect.runForkWith(yield* Effect.context<never>())
  /** Holds only the timers that run. */
  const timers = new Map<Clock.Clock, Timer>()
  let isClosed = false

  const startTimer = (clock: Clock.Clock, firstMillis: number): Timer => {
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
    const timer = { deadlines, fiber: runFork(expireAfter(firstMillis)), latestDeadline: 0 }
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

  return <A, E, B, F>(
    effect: Effect.Effect<A, E>,
    orElse: () => Effect.Effect<B, F>,
    callMillis = millis
  ) =>
    Effect.withFiber((caller) => {
      const clock = caller.getRef(Clock.Clock)
      const deadline = RunningClock.nowMillisUnsafe(clock) + callMillis
      const isOutOfOrder = deadline < (timers.get(clock)?.latestDeadline ?? 0) - toleranceMillis
      if (isOutOfOrder || callMillis < 1)
        return RunningClock.timeoutOrElse(effect, { duration: callMillis, orElse })
      return Effect.callback<A | B, E | F>((resume) => {
        const call = Effect.runForkWith(caller.context)(effect)
        const timer = timers.get(clock) ?? startTimer(clock, callMillis)
        const { deadlines } = timer
        deadlines.set(call, deadline)
        timer.latestDeadline = Math.max(timer.latestDeadline, deadline)
        call.addObserver((exit) => {
          if (!deadlines.delete(call)) return resume(Effect.suspend(orElse))
          if (isClosed) stopUnusedTimers()
          resume(exit)
        })
        return Fiber.interrupt(call)
      })
    })
})
