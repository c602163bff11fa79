/**
 * Wakes watchers a few at a time (SPEC §22). A watcher reads and sends its changes as soon as it wakes, so
 * waking all watchers together would block the thread.
 *
 * No wake-up is dropped when the scope closes, because the watchers must learn of the close.
 * Proof: `test/layers/store/Watch.test.ts`, `test/layers/node/ClosedLayers.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Latch from "effect/Latch"
import * as Periodic from "../base/runtime/Periodic.ts"
import * as TimeSlice from "../base/runtime/TimeSlice.ts"

/** Returns a function that runs `wake` in a later time slice. After the close, it runs `wake` at once. */
export const make = Effect.gen(function* () {
  const turn = yield* TimeSlice.make
  const isAny = yield* Latch.make(false)
  let waiting: Array<() => void> = []
  /** The wake-ups that are being delivered. Those before `at` are done. */
  let batch: Array<() => void> = []
  let at = 0
  let isClosed = false
  const wakeSome = Effect.sync(() =>
    turn.portion((isOver) => {
      do batch[at++]!()
      while (at < batch.length && !isOver())
    })
  )
  const wakeAll = Effect.gen(function* () {
    yield* isAny.await
    // Yield first, so that the write that caused the change is answered before the watchers run.
    yield* Effect.yieldNow
    batch = waiting
    at = 0
    waiting = []
    isAny.closeUnsafe()
    while (at < batch.length) {
      // The defect of one watcher must not leave the other watchers asleep.
      yield* Periodic.once("watch delivery", wakeSome)
      yield* turn.pause
    }
    batch = []
  })
  // This finalizer runs after the task has stopped.
  yield* Effect.addFinalizer(() => {
    isClosed = true
    const remaining = [...batch.slice(at), ...waiting]
    return Effect.forEach(remaining, (wake) => Periodic.once("watch delivery", Effect.sync(wake)))
  })
  yield* Periodic.forever("watch delivery", wakeAll)
  return (wake: () => void): void => {
    if (isClosed) return wake()
    waiting.push(wake)
    isAny.openUnsafe()
  }
})
