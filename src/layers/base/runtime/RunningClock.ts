/**
 * A clock that leaves out long pauses of this process. Used for call deadlines (SPEC §9).
 *
 * The process can be paused by SIGSTOP, a suspended machine or a blocked thread. A call should not time out
 * if its answer arrived during the pause and is only waiting to be read. This clock therefore advances by at
 * most half a second during any pause. With a test clock, no pauses are subtracted.
 *
 * A lease holder must never use this clock, because the lease can expire during a pause. Use `MonotonicClock`
 * for leases. Proof: `test/layers/base/runtime/RunningClock.test.ts`.
 */
import * as Cause from "effect/Cause"
import * as Clock from "effect/Clock"
import * as Context from "effect/Context"
import * as Duration from "effect/Duration"
import * as Effect from "effect/Effect"
import * as Option from "effect/Option"
import * as MonotonicClock from "./MonotonicClock.ts"

const sampleMillis = 250
/** The most that `RunningClock` advances between two samples. Any further time counts as a pause. */
const gapMillisMax = 2 * sampleMillis

/**
 * All nodes and clients in the process share these variables and one timer, because a pause of the process
 * affects every node and client.
 */
let sampledAtMillis: number | undefined
let pausedMillis = 0

/** Whether this is Effect's default clock, and not a clock that a test or a program provides. */
export const isSystem = (clock: Clock.Clock): boolean =>
  clock === Context.get(Context.empty(), Clock.Clock)

/** Milliseconds since an arbitrary moment. Each reading is also a sample, which detects pauses. */
export function nowMillisUnsafe(clock: Clock.Clock): number {
  const millis = MonotonicClock.nowMillisUnsafe(clock)
  if (!isSystem(clock)) return millis
  if (sampledAtMillis === undefined) setInterval(nowMillisUnsafe, sampleMillis, clock).unref()
  else pausedMillis += Math.max(0, millis - sampledAtMillis - gapMillisMax)
  sampledAtMillis = millis
  return millis - pausedMillis
}

export const nowMillis: Effect.Effect<number> = Clock.clockWith((clock) =>
  Effect.sync(() => nowMillisUnsafe(clock))
)

/** Returns a function that reads the running clock, for code that runs outside of effects. */
export const now: Effect.Effect<() => number> = Clock.clockWith((clock) =>
  Effect.succeed(() => nowMillisUnsafe(clock))
)

/** Sleeps for `millis` milliseconds, not counting long pauses of the process. */
export const sleep = (millis: number): Effect.Effect<void> =>
  Clock.clockWith((clock) => {
    const timer = clock.sleep(Duration.millis(millis))
    if (!isSystem(clock)) return timer
    const deadline = nowMillisUnsafe(clock) + millis
    return Effect.flatMap(timer, () => {
      const remainingMillis = deadline - nowMillisUnsafe(clock)
      return remainingMillis < 1 ? Effect.void : sleep(remainingMillis)
    })
  })

/** Like `Effect.timeoutOption`, but does not count long pauses of the process. */
export const timeoutOption = <A, E, R>(
  effect: Effect.Effect<A, E, R>,
  millis: number
): Effect.Effect<Option.Option<A>, E, R> =>
  Effect.raceFirst(Effect.asSome(effect), Effect.as(sleep(millis), Option.none()))

interface Timeout<B, F> {
  /** In milliseconds. */
  readonly duration: number
  readonly orElse: () => Effect.Effect<B, F>
}

/** Like `Effect.timeoutOrElse`, but does not count long pauses of the process. */
export const timeoutOrElse = <A, E, R, B, F>(
  effect: Effect.Effect<A, E, R>,
  { duration, orElse }: Timeout<B, F>
): Effect.Effect<A | B, E | F, R> =>
  Effect.flatMap(
    timeoutOption(effect, duration),
    (result): Effect.Effect<A | B, F> =>
      Option.isSome(result) ? Effect.succeed(result.value) : orElse()
  )

/** Like `Effect.timeout`, but does not count long pauses of the process. For use in a pipe. */
export const timeout =
  (millis: number) =>
  <A, E, R>(effect: Effect.Effect<A, E, R>): Effect.Effect<A, E | Cause.TimeoutError, R> =>
    timeoutOrElse(effect, {
      duration: millis,
      orElse: () => Effect.fail(new Cause.TimeoutError(`no answer within ${millis} ms`))
    })
