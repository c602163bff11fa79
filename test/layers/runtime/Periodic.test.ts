import { describe, expect, it } from "@effect/vitest"
import * as Clock from "effect/Clock"
import * as Effect from "effect/Effect"
import * as TestClock from "effect/testing/TestClock"
import * as Periodic from "../../../src/layers/runtime/Periodic.ts"

describe("Periodic.every", () => {
  it.effect("pauses before each run, and stops with its scope", () =>
    Effect.gen(function* () {
      const starts: Array<number> = []
      const task = Effect.gen(function* () {
        starts.push(yield* Clock.currentTimeMillis)
        yield* Effect.sleep(5)
      })
      yield* Effect.scoped(Effect.andThen(Periodic.every(10, task), TestClock.adjust(42)))
      yield* TestClock.adjust(100)
      expect(starts).toEqual([10, 25, 40])
    })
  )
})
