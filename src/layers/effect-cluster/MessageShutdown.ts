/**
 * Limits how long a stopping runner waits for its message storage. Effect stores replies uninterruptibly and
 * retries them, which would hold a stop for more than a minute if the store is gone.
 *
 * Once one call is abandoned, all later calls must fail too. Otherwise Effect could turn the failure into a
 * defect and store it as the result of a workflow. To the store, this looks like a crash, and the shard's
 * next owner runs the request again. Proof: `test/layers/effect-cluster/MessageShutdown.test.ts`.
 */
import { PersistenceError } from "effect/cluster/ClusterError"
import { Sharding } from "effect/cluster/Sharding"
import * as Data from "effect/Data"
import * as Effect from "effect/Effect"
import * as Option from "effect/Option"

/** Long enough for an election. */
const waitMillisMax = 2_000
const stepMillis = 250

class StoreAbandoned extends Data.TaggedError("StoreAbandoned") {
  override get message(): string {
    return `the runner is stopping, and the store did not answer within ${waitMillisMax} ms; another runner will continue the stored requests`
  }
}

/** Wraps one call of the storage. */
export type Limit = <A, E>(call: Effect.Effect<A, E>) => Effect.Effect<A, E | PersistenceError>

export function make(): Limit {
  const abandonedRunners = new WeakSet<Sharding["Service"]>()
  const giveUp = Effect.fnUntraced(function* (runner: Sharding["Service"]) {
    for (let waitedMillis = 0; waitedMillis < waitMillisMax && !abandonedRunners.has(runner); ) {
      yield* Effect.sleep(stepMillis)
      if (yield* runner.isShutdown) waitedMillis += stepMillis
    }
    abandonedRunners.add(runner)
    return yield* new PersistenceError({ cause: new StoreAbandoned() })
  })
  // The storage is built before the runner, so it finds the runner in the context of each call.
  return (call) =>
    Effect.flatMap(Effect.serviceOption(Sharding), (runner) => {
      if (Option.isNone(runner)) return call
      const failure = giveUp(runner.value)
      return abandonedRunners.has(runner.value) ? failure : Effect.raceFirst(call, failure)
    })
}
