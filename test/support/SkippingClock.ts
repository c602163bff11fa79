/**
 * The real clock, whose elapsed time a test can set forward. It spares a command the wait for a deadline,
 * such as that for a killed node. Every time-out sees the skip, so skip only while the command waits.
 */
import * as Clock from "effect/Clock"
import * as Context from "effect/Context"
import * as Duration from "effect/Duration"
import * as Effect from "effect/Effect"
import * as MonotonicClock from "../../src/layers/base/runtime/MonotonicClock.ts"

/** A sleep notices a skip after this time. */
const napMillisMax = 50

export function make() {
  const real = Context.get(Context.empty(), Clock.Clock)
  let skippedMillis = 0
  const nowMillis = () => MonotonicClock.nowMillisUnsafe(clock)
  const sleepUntil = (endMillis: number): Effect.Effect<void> =>
    Effect.flatMap(
      real.sleep(Duration.millis(Math.min(endMillis - nowMillis(), napMillisMax))),
      () => (nowMillis() < endMillis ? sleepUntil(endMillis) : Effect.void)
    )

  const clock: Clock.Clock = Object.assign(Object.create(real), {
    monotonicTimeNanosUnsafe: () =>
      real.monotonicTimeNanosUnsafe() + BigInt(skippedMillis) * 1_000_000n,
    sleep: (duration: Duration.Duration) =>
      Effect.suspend(() => sleepUntil(nowMillis() + Duration.toMillis(duration)))
  })
  return {
    /** For `CommandInProcess`. */
    services: Context.make(Clock.Clock, clock),
    skip: (millis: number) =>
      Effect.sync(() => {
        skippedMillis += millis
      })
  }
}
