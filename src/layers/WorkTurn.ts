/**
 * Long work in portions, between which everybody else has the thread: timers, sockets, `/metrics`.
 *
 * A portion ends behind the step with which its time is up, so a turn is longer than that by one step.
 * Only time at work counts, and no order of events changes where a clock stands still, as that of a
 * simulation does while a fibre runs. Proof: `test/layers/WorkTurn.test.ts`.
 */
import * as Clock from "effect/Clock"
import * as Effect from "effect/Effect"
import * as MonotonicClock from "./MonotonicClock.ts"

/** Far below what anybody notices, because the steps that end a turn may be large. */
export const workMillisMax = 10

/** Mutable: one per fibre that works. */
export class WorkTurn {
  private readonly clock: Clock.Clock
  private workedMillis = 0

  constructor(clock: Clock.Clock) {
    this.clock = clock
  }

  /** The time of the monotonic clock that measures the portions. */
  nowMillis(): number {
    return MonotonicClock.nowMillisUnsafe(this.clock)
  }

  /** Runs a portion, which does one step at least, and no other once `isOver` says so. */
  portion<A>(work: (isOver: () => boolean) => A): A {
    const startedAt = this.nowMillis()
    const workedMillis = () => this.workedMillis + this.nowMillis() - startedAt
    try {
      return work(() => workedMillis() >= workMillisMax)
    } finally {
      this.workedMillis = workedMillis()
    }
  }

  /** Between two portions: gives the thread back if it was held for long enough. */
  readonly pause: Effect.Effect<void> = Effect.suspend(() => {
    if (this.workedMillis < workMillisMax) return Effect.void
    this.workedMillis = 0
    return Effect.yieldNow
  })
}

export const make: Effect.Effect<WorkTurn> = Clock.clockWith((clock) =>
  Effect.sync(() => new WorkTurn(clock))
)
