/** Items offered in one turn are delivered in that turn, in order, exactly once, and with backpressure. */
import { assert, describe, it } from "@effect/vitest"
import * as Cause from "effect/Cause"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import { HandoffBuffer } from "../../../src/layers/client/HandoffBuffer.ts"
import { seededNumbers } from "../../support/SeededNumbers.ts"

describe("HandoffBuffer", () => {
  it.effect(
    "delivers every item to the consumer once and in order, and only then the error with which the producer ended",
    () =>
      Effect.gen(function* () {
        const numbers = seededNumbers(5)
        const handover = new HandoffBuffer<number, "over">(2)
        const count = 2_000
        const pause = Effect.suspend(() => (numbers.below(2) === 0 ? Effect.yieldNow : Effect.void))
        const giving = Effect.gen(function* () {
          for (let at = 0; at < count; ) {
            const items = Array.from({ length: numbers.below(4) }, () => at++)
            yield* handover.give(items)
            yield* pause
          }
          yield* handover.fail(Cause.fail("over"))
        })
        const giver = yield* Effect.forkChild(giving)
        const received: Array<number> = []
        const taking = Effect.forever(
          Effect.andThen(
            Effect.map(handover.take, (items) => received.push(...items)),
            pause
          )
        )
        assert.strictEqual(yield* Effect.flip(taking), "over")
        assert.strictEqual(yield* Effect.flip(handover.take), "over")
        assert.isAtLeast(received.length, count)
        assert.deepStrictEqual(received, [...received.keys()])
        yield* Fiber.join(giver)
      })
  )

  it.effect(
    "makes the producer wait while the buffer is full, until the consumer takes the items",
    () =>
      Effect.gen(function* () {
        const handover = new HandoffBuffer<string, never>(2)
        yield* handover.give(["a"])
        const second = yield* Effect.forkChild(handover.give(["b", "c"]), {
          startImmediately: true
        })
        assert.isUndefined(second.pollUnsafe())
        assert.deepStrictEqual(yield* handover.take, ["a", "b", "c"])
        yield* Fiber.join(second)
      })
  )
})
