/**
 * Repeats a read that can hang, such as that of a file or a host name, without making its callers hang.
 *
 * Such a read keeps one of Node's four threads, and cannot be cancelled. So callers share one read at a time.
 * Proof: `test/layers/base/runtime/LatestAnswer.test.ts`.
 */
import * as Effect from "effect/Effect"
import type * as Exit from "effect/Exit"
import * as Fiber from "effect/Fiber"
import * as Option from "effect/Option"
import type * as Scope from "effect/Scope"
import * as RunningClock from "./RunningClock.ts"
import * as UrgentWarning from "./UrgentWarning.ts"

const waitMillis = 500
/** Shorter than the 5 s that a resolver waits for a dead name server. */
const slowMillis = 4_000

/**
 * Returns an effect that runs `read`. If the answer is late, it returns the previous answer, which can
 * be a failure. The caller must limit its wait for the first answer. A series of slow reads logs one warning.
 */
export const make = Effect.fnUntraced(function* <A, E>(
  read: Effect.Effect<A, E>,
  slowWarning: string
): Effect.fn.Return<Effect.Effect<A, E>, never, Scope.Scope> {
  const scope = yield* Effect.scope
  const runFork = Effect.runForkWith(yield* Effect.context())
  let latest: Exit.Exit<A, E> | undefined
  let running: Fiber.Fiber<A, E> | undefined
  let wasSlow = false
  const refresh = Effect.gen(function* () {
    const answer = Fiber.await(yield* Effect.forkChild(read))
    const isSlow = Option.isNone(yield* RunningClock.timeoutOption(answer, slowMillis))
    if (isSlow && !wasSlow) yield* UrgentWarning.log(slowWarning)
    wasSlow = isSlow
    latest = yield* answer
    return yield* latest
  })
  return Effect.suspend(() => {
    if (running === undefined || running.pollUnsafe() !== undefined) {
      running = Fiber.runIn(runFork(refresh), scope)
    }
    const answer = Fiber.join(running)
    return RunningClock.timeoutOrElse(answer, {
      duration: waitMillis,
      orElse: (): Effect.Effect<A, E> => latest ?? answer
    })
  })
})
