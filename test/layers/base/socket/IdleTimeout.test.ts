/** When a silent connection is abandoned. */
import { assert, describe, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import * as TestClock from "effect/testing/TestClock"
import * as IdleTimeout from "../../../../src/layers/base/socket/IdleTimeout.ts"

/** Starts a silence timer that expires after four beats of 10 ms. */
const listening = (heard: () => number | undefined) =>
  Effect.map(
    Effect.forkChild(IdleTimeout.of(heard, 50), { startImmediately: true }),
    (silence) => ({
      silence,
      isOver: () => silence.pollUnsafe() !== undefined
    })
  )

describe("the idle time-out of a connection", () => {
  it.effect("fires after four intervals in a row without data", () =>
    Effect.gen(function* () {
      let heard = 7
      const { isOver, silence } = yield* listening(() => heard)
      for (const beats of [3, 3, 1]) {
        yield* TestClock.adjust(10 * beats)
        heard += 1
        yield* TestClock.adjust(10)
        assert.isFalse(isOver())
      }
      yield* TestClock.adjust(30)
      assert.isFalse(isOver())
      yield* TestClock.adjust(10)
      yield* Fiber.join(silence)
    })
  )

  it.effect("does not fire while no data is expected", () =>
    Effect.gen(function* () {
      let heard: number | undefined
      const { isOver, silence } = yield* listening(() => heard)
      yield* TestClock.adjust(1_000)
      assert.isFalse(isOver())
      heard = 1
      yield* TestClock.adjust(40)
      assert.isFalse(isOver())
      yield* TestClock.adjust(10)
      yield* Fiber.join(silence)
    })
  )
})
