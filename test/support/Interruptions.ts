/** Interrupts an effect at each of its steps in turn. */
import { assert } from "@effect/vitest"
import * as Cause from "effect/Cause"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Fiber from "effect/Fiber"
import * as Scheduler from "effect/Scheduler"
import * as FileSteps from "./FileSteps.ts"

type Work = Effect.Effect<unknown, unknown>
type Running = Fiber.Fiber<unknown, unknown>

/** Runs after each run of the work. The last run is not interrupted. */
type Check<E> = (run: { readonly step: number; readonly isDone: boolean }) => Effect.Effect<void, E>

const repeat = Effect.fnUntraced(function* <E>(
  run: (isDue: () => boolean) => Effect.Effect<Exit.Exit<unknown, unknown>>,
  check: Check<E>
) {
  for (let step = 1; ; step++) {
    let count = 0
    const exit = yield* run(() => ++count === step)
    if (Exit.isFailure(exit) && !Cause.hasInterruptsOnly(exit.cause))
      assert.fail(`step ${step}: ${Cause.pretty(exit.cause)}`)
    yield* check({ step, isDone: Exit.isSuccess(exit) })
    if (count < step) return assert.isAbove(step, 1, "the work has steps")
  }
})

/** Interrupts `work` before each operation of its fibers. Use it for short work. */
export const atEachOperation = <E>(work: Work, check: Check<E>): Effect.Effect<void, E> =>
  repeat((isDue) => {
    const scheduler = new Scheduler.MixedScheduler()
    scheduler.shouldYield = () => {
      if (!isDue()) return false
      queueMicrotask(() => fiber.interruptUnsafe())
      return true
    }
    const fiber: Running = Effect.runFork(work, { scheduler })
    return Fiber.await(fiber)
  }, check)

/** Interrupts `work` at each change of a directory, and at each sync. */
export const atEachFileStep = <E>(work: Work, check: Check<E>): Effect.Effect<void, E> =>
  repeat((isDue) => {
    let fiber: Running
    const run = Effect.suspend(() => {
      fiber = Effect.runFork(work)
      return Fiber.await(fiber)
    })
    return FileSteps.beforeEach(run, () => {
      if (isDue()) queueMicrotask(() => fiber.interruptUnsafe())
    })
  }, check)
