/**
 * The wall clock as the formats store it: whole milliseconds since 1970. A swapped clock, such as
 * `TestClock`, can show a fraction, which no format can hold.
 * Proof: `test/layers/base/runtime/WallClock.test.ts`.
 */
import * as Clock from "effect/Clock"
import * as Effect from "effect/Effect"

export const nowMillisUnsafe = (clock: Clock.Clock): number =>
  Math.max(0, Math.floor(clock.currentTimeMillisUnsafe()))

export const nowMillis: Effect.Effect<number> = Clock.clockWith((clock) =>
  Effect.sync(() => nowMillisUnsafe(clock))
)
