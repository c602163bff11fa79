/**
 * The real clock, until a test hurries it. From then on it runs 20 times as fast.
 *
 * A test hands it to a command that has only a deadline left to wait for, such as that for a killed node.
 * Every other time-out of the command shrinks too, so hurry only when nothing else has to succeed.
 */
import * as Clock from "effect/Clock"
import * as Context from "effect/Context"
import * as Duration from "effect/Duration"
import * as Effect from "effect/Effect"

const speed = 20
/** A sleep that began before the hurry notices it after this time. */
const lookMillis = 100

export function make() {
  const real = Context.get(Context.empty(), Clock.Clock)
  let hurriedAtMillis: number | undefined
  const gainedMillis = () =>
    hurriedAtMillis === undefined ? 0 : (performance.now() - hurriedAtMillis) * (speed - 1)
  const gainedNanos = () => BigInt(Math.round(gainedMillis() * 1e6))
  const sleepUntil = (endMillis: number): Effect.Effect<void> =>
    Effect.suspend(() => {
      const leftMillis = endMillis - performance.now() - gainedMillis()
      if (leftMillis <= 0) return Effect.void
      const millis = hurriedAtMillis === undefined ? leftMillis : leftMillis / speed
      const nap = real.sleep(Duration.millis(Math.min(millis, lookMillis)))
      return Effect.andThen(nap, sleepUntil(endMillis))
    })

  const currentTimeMillisUnsafe = () => real.currentTimeMillisUnsafe() + Math.round(gainedMillis())
  const currentTimeNanosUnsafe = () => real.currentTimeNanosUnsafe() + gainedNanos()
  const monotonicTimeNanosUnsafe = () => real.monotonicTimeNanosUnsafe() + gainedNanos()
  const clock: Clock.Clock = {
    currentTimeMillisUnsafe,
    currentTimeNanosUnsafe,
    monotonicTimeNanosUnsafe,
    currentTimeMillis: Effect.sync(currentTimeMillisUnsafe),
    currentTimeNanos: Effect.sync(currentTimeNanosUnsafe),
    monotonicTimeNanos: Effect.sync(monotonicTimeNanosUnsafe),
    sleep: (duration) =>
      Effect.suspend(() => {
        const endMillis = performance.now() + gainedMillis() + Duration.toMillis(duration)
        return Effect.andThen(Effect.yieldNow, sleepUntil(endMillis))
      })
  }
  return {
    /** For `CommandInProcess`. */
    services: Context.make(Clock.Clock, clock),
    hurry: Effect.sync(() => {
      hurriedAtMillis ??= performance.now()
    })
  }
}
