/** Pieces of work under a clock that goes on by a millisecond whenever somebody looks at it. */
import { describe, expect, it } from "@effect/vitest"
import * as Clock from "effect/Clock"
import * as Effect from "effect/Effect"
import * as SharedTimeSlice from "../../../../src/layers/base/runtime/SharedTimeSlice.ts"

const slowClock = Clock.clockWith((clock) => {
  let nanos = 0n
  const look = () => {
    nanos += 1_000_000n
    return nanos
  }
  return Effect.succeed<Clock.Clock>({
    ...clock,
    currentTimeMillis: clock.currentTimeMillis,
    sleep: (duration) => clock.sleep(duration),
    currentTimeMillisUnsafe: () => clock.currentTimeMillisUnsafe(),
    currentTimeNanosUnsafe: () => clock.currentTimeNanosUnsafe(),
    monotonicTimeNanosUnsafe: look
  })
})

describe("SharedTimeSlice, which lets workers take turns on the thread,", () => {
  it.live("yields to the event loop after each turn if ten workers compete", () =>
    Effect.gen(function* () {
      const thread = yield* Effect.provideServiceEffect(
        SharedTimeSlice.make,
        Clock.Clock,
        slowClock
      )
      let rounds = 0
      let isOver = false
      const others = () => {
        rounds += 1
        if (!isOver) setImmediate(others)
      }
      setImmediate(others)
      /** Works until its turn is over, five times. */
      const worker = Effect.forEach(
        [1, 2, 3, 4, 5],
        () =>
          thread.run((isTurnOver) =>
            Effect.sync(() => {
              while (!isTurnOver());
            })
          ),
        { discard: true }
      )
      yield* Effect.all(
        Array.from({ length: 10 }, () => worker),
        { concurrency: "unbounded", discard: true }
      )
      isOver = true
      expect(rounds).toBeGreaterThanOrEqual(50)
    })
  )

  it.live("runs the next worker after a worker fails", () =>
    Effect.gen(function* () {
      const thread = yield* SharedTimeSlice.make
      expect(yield* Effect.flip(thread.run(() => Effect.fail("no")))).toBe("no")
      expect(yield* thread.run(() => Effect.succeed("yes"))).toBe("yes")
    })
  )
})
