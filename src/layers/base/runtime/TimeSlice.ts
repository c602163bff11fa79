/**
 * Splits long work into portions, so that timers, sockets and `/metrics` are served between the portions.
 *
 * The work yields the thread when it reaches a time limit. Only the time spent inside portions counts towards
 * that limit. A portion consists of steps and checks the time after each step, so it can exceed the limit by
 * one step.
 *
 * In a simulation, the clock stands still while a fiber runs. The limit is then never reached, so the work
 * never yields and the order of events stays the same.
 * Proof: `test/layers/base/runtime/TimeSlice.test.ts`.
 */
import * as Clock from "effect/Clock"
import * as Effect from "effect/Effect"
import * as MonotonicClock from "./MonotonicClock.ts"

/** How long work runs before it yields. The limit is low because the last step can overrun it by a lot. */
export const workMillisMax = 10

/** Tracks how long a fiber has worked without yielding. Mutable, so each fiber needs its own instance. */
export class TimeSlice {
  private readonly clock: Clock.Clock
  private workedMillis = 0

  constructor(clock: Clock.Clock) {
    this.clock = clock
  }

  /** Reads the monotonic clock that is used to time the portions of work. */
  nowMillis(): number {
    return MonotonicClock.nowMillisUnsafe(this.clock)
  }

  /** Runs one portion. `work` does at least one step, and stops once `isOver` returns true. */
  portion<A>(work: (isOver: () => boolean) => A): A {
    const startedAt = this.nowMillis()
    const workedMillis = () => this.workedMillis + this.nowMillis() - startedAt
    try {
      return work(() => workedMillis() >= workMillisMax)
    } finally {
      this.workedMillis = workedMillis()
    }
  }

  /**
   * Run this between portions of work. The effect yields the thread once the work has run for
   * `workMillisMax`.
   */
  readonly pause: Effect.Effect<void> = Effect.suspend(() => {
    if (this.workedMillis < workMillisMax) return Effect.void
    this.workedMillis = 0
    return Effect.yieldNow
  })
}

export const make: Effect.Effect<TimeSlice> = Clock.clockWith((clock) =>
  Effect.sync(() => new TimeSlice(clock))
)
