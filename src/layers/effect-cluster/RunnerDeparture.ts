/**
 * Limits how long a runner that has unregistered waits for the store.
 *
 * When Effect stops a runner, it unregisters it and then retries each release until it succeeds. The record
 * and the locks expire anyway, so they must not delay the stop. Proof:
 * `test/layers/effect-cluster/RunnerDeparture.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Latch from "effect/Latch"

const waitMillisMax = 1_000
/** The shorter wait after one call has timed out, so that the waits of a shutdown do not add up. */
const furtherWaitMillisMax = 100

export class RunnerDeparture {
  private readonly isLeaving = Latch.makeUnsafe(false)
  private waitMillis = waitMillisMax

  readonly begin = this.isLeaving.open
  /** Effect also unregisters a runner in a long outage, and registers it again afterwards. */
  readonly cancel = this.isLeaving.close

  /** Runs `fallback` instead if the runner is leaving and `call` times out, even if it began earlier. */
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

  /** Like `limit`, and also runs `fallback` if the call of a leaving runner fails. */
  attempt<A, E>(call: Effect.Effect<A, E>, fallback: Effect.Effect<A>): Effect.Effect<A, E> {
    return Effect.catch(this.limit(call, fallback), (failure) =>
      this.isLeaving.isOpen() ? fallback : Effect.fail(failure)
    )
  }
}
