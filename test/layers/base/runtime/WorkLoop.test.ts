import { expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Latch from "effect/Latch"
import * as WorkLoop from "../../../../src/layers/base/runtime/WorkLoop.ts"
import { settled, start } from "../../../support/Fibers.ts"

it.effect("a work loop yields between two steps only while more work waits", () =>
  Effect.gen(function* () {
    const hasWork = yield* Latch.make(false)
    let waitingCount = 0
    const step = Effect.map(hasWork.await, () => {
      waitingCount -= 1
      if (waitingCount === 0) hasWork.closeUnsafe()
    })
    const leftAfterAdding = (count: number) => {
      waitingCount += count
      hasWork.openUnsafe()
      return waitingCount
    }
    yield* start(WorkLoop.forever(step, () => hasWork.isOpen()))
    expect([1, 1, 3].map(leftAfterAdding)).toEqual([0, 0, 2])
    yield* settled
    expect(waitingCount).toBe(0)
  })
)
