/**
 * Limits how long a runner waits for the store once the runner has begun to unregister.
 *
 * To stop a runner, Effect unregisters the runner and then retries each shard release until it succeeds.
 * These calls can safely be cut short, because the runner's record and locks expire anyway.
 * Proof: `test/layers/library/effect-cluster/RunnerDeparture.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Latch from "effect/Latch"

const waitMillisMax = 1_000
/** Once a call has timed out, later calls wait only this long. This keeps the whole shutdown short. */
const furtherWaitMillisMax = 100

export class RunnerDeparture {
  private readonly isLeaving = Latch.makeUnsafe(false)
  private waitMillis = waitMillisMax

  readonly begin = this.isLeaving.open
  /**
   * Marks the runner as no longer leaving. Call this when the runner registers: during a long outage, Effect
   * unregisters a runner and later registers it again.
   */
  readonly cancel = this.isLeaving.close

  /**
   * Runs `call`. If the runner is leaving and `call` times out, runs `fallback` instead. The time-out also
   * applies to a call that began before the runner started to leave.
   */
  limit<A, E>(call: Effect.Effect<A, E>, fallback: Effect.Effect<A, E>): Effect.Effect<A, E> {
    const waitNext = (millis: number) =>
      Effect.sync(() => {
        this.waitMillis = millis
      })
    const timeout = this.isLeaving.await.pipe(
      Effect.andThen(() => Effect.sleep(this.waitMillis)),
      Effect.andThen(waitNext(furtherWaitMillisMax)),
      Effect.andThen(fallback)
    )
    return Effect.raceFirst(Effect.tap(call, waitNext(waitMillisMax)), timeout)
  }

  /** Like `limit`, but also runs `fallback` if `call` fails while the runner is leaving. */
  attempt<A, E>(call: Effect.Effect<A, E>, fallback: Effect.Effect<A>): Effect.Effect<A, E> {
    return Effect.catch(this.limit(call, fallback), (failure) =>
      this.isLeaving.isOpen() ? fallback : Effect.fail(failure)
    )
  }
}
