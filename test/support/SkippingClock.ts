/**
 * The real clock, which a test can set forward. It spares a command the wait for a deadline, such as that
 * for a killed node. Every time-out of the command sees the skip, so skip only while the command waits.
 */
import * as Clock from "effect/Clock"
import * as Context from "effect/Context"
import * as Duration from "effect/Duration"
import * as Effect from "effect/Effect"

/** A sleep notices a skip after this time. */
const napMillisMax = 50

export function make() {
  const real = Context.get(Context.empty(), Clock.Clock)
  let skippedMillis = 0
  const skippedNanos = () => BigInt(skippedMillis) * 1_000_000n
  const nowMillis = () => performance.now() + skippedMillis
  const sleepUntil = (endMillis: number): Effect.Effect<void> =>
    Effect.flatMap(
      real.sleep(Duration.millis(Math.min(endMillis - nowMillis(), napMillisMax))),
      () => (nowMillis() < endMillis ? sleepUntil(endMillis) : Effect.void)
    )

  const currentTimeMillisUnsafe = () => real.currentTimeMillisUnsafe() + skippedMillis
  const currentTimeNanosUnsafe = () => real.currentTimeNanosUnsafe() + skippedNanos()
  const monotonicTimeNanosUnsafe = () => real.monotonicTimeNanosUnsafe() + skippedNanos()
  const clock: Clock.Clock = {
    currentTimeMillisUnsafe,
    currentTimeNanosUnsafe,
    monotonicTimeNanosUnsafe,
    currentTimeMillis: Effect.sync(currentTimeMillisUnsafe),
    currentTimeNanos: Effect.sync(currentTimeNanosUnsafe),
    monotonicTimeNanos: Effect.sync(monotonicTimeNanosUnsafe),
    sleep: (duration) => Effect.suspend(() => sleepUntil(nowMillis() + Duration.toMillis(duration)))
  }
  return {
    /** For `CommandInProcess`. */
    services: Context.make(Clock.Clock, clock),
    skip: (millis: number) =>
      Effect.sync(() => {
        skippedMillis += millis
      })
  }
}
