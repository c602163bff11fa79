/**
 * Retries a call to a database that is unavailable (SPEC §25).
 *
 * Proof: `test/layers/replication/postgres/CallDeadline.test.ts`.
 */
import * as Clock from "effect/Clock"
import * as Effect from "effect/Effect"
import * as Random from "effect/Random"
import * as Backoff from "../../../domain/Backoff.ts"
import * as RunningClock from "../../base/runtime/RunningClock.ts"

/** How long to retry by default. Five minutes is long enough for the failover of a managed database. */
export const defaultPatienceMillis = 5 * 60_000

const pauses = { min: 10, max: 1_000 }

/**
 * Retries `call` for `patienceMillis`, then fails with the last error. The limit includes the time spent
 * inside `call`, even if `call` has retries of its own. Time during which the process is suspended does not
 * count.
 */
export const retry = <A, E>(
  call: Effect.Effect<A, E>,
  patienceMillis: number,
  isRetryable: (error: E) => boolean
): Effect.Effect<A, E> =>
  Clock.clockWith((clock) => {
    const deadline = RunningClock.nowMillisUnsafe(clock) + patienceMillis
    const attempt = (retries: number): Effect.Effect<A, E> =>
      Effect.catch(call, (error) =>
        isRetryable(error) && RunningClock.nowMillisUnsafe(clock) < deadline
          ? Random.next.pipe(
              Effect.flatMap((jitter) =>
                Effect.sleep(Backoff.millis(retries, pauses) * (1 - jitter / 4))
              ),
              Effect.flatMap(() => attempt(retries + 1))
            )
          : Effect.fail(error)
      )
    return attempt(0)
  })
