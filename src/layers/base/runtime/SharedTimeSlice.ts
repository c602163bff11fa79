/**
 * Runs the CPU-heavy work of many requests in short time slices (turns), and lets the event loop run between
 * the turns.
 *
 * A leader loses the leadership if its thread stays busy for as long as an election time-out. Many short
 * computations in a row block the thread just like one long computation. All requests therefore share the
 * time limit of a turn.
 * Proof: `test/layers/base/runtime/SharedTimeSlice.test.ts`, `test/e2e/LargeReads.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Semaphore from "effect/Semaphore"
import * as MonotonicClock from "./MonotonicClock.ts"

/**
 * The time limit of a turn, after which the event loop runs once. Running work is never interrupted, so a
 * turn can overrun this limit.
 */
const turnMillisMax = 4

export interface SharedTimeSlice {
  /**
   * Runs `work` once earlier work has finished. When `isOver` returns true, the time slice is used up, and
   * `work` should stop and continue in a later call.
   */
  readonly run: <A, E>(work: (isOver: () => boolean) => Effect.Effect<A, E>) => Effect.Effect<A, E>
}

export const make: Effect.Effect<SharedTimeSlice> = Effect.gen(function* () {
  const nowMillis = yield* MonotonicClock.now
  const turn = yield* Semaphore.make(1)
  /** The time that finished pieces of work have used in the current turn. */
  let spentMillis = 0
  return {
    run: (work) =>
      turn.withPermit(
        Effect.suspend(() => {
          const from = nowMillis()
          const spent = () => spentMillis + nowMillis() - from
          return Effect.flatMap(Effect.exit(work(() => spent() >= turnMillisMax)), (exit) => {
            spentMillis = spent()
            if (spentMillis < turnMillisMax) return exit
            spentMillis = 0
            return Effect.andThen(Effect.yieldNow, exit)
          })
        })
      )
  }
})

/** Calls `step` until it returns false. Rests after each turn, so it takes half of the thread's time. */
export const scan = (thread: SharedTimeSlice, step: () => boolean): Effect.Effect<void> =>
  Effect.gen(function* () {
    const takeSteps = (isOver: () => boolean): boolean => {
      while (step()) if (isOver()) return true
      return false
    }
    while (yield* thread.run((isOver) => Effect.sync(() => takeSteps(isOver)))) {
      yield* Effect.sleep(turnMillisMax)
    }
  })
