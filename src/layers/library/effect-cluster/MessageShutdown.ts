/**
 * Limits how long a stopping runner waits for its message storage. Effect keeps trying to save a reply, and
 * those retries cannot be interrupted. Without a limit, an unreachable store would delay the shutdown by over
 * a minute.
 *
 * Once one call is abandoned, all later calls must fail too. Otherwise Effect could use a later call to store
 * the abandoned call's error as the result of a workflow. Failing every call is safe: the runner looks as if
 * it had crashed, so the shard's next owner runs the request again.
 * Proof: `test/layers/library/effect-cluster/MessageShutdown.test.ts`.
 */
import { PersistenceError } from "effect/cluster/ClusterError"
import { Sharding } from "effect/cluster/Sharding"
import * as Effect from "effect/Effect"
import * as Option from "effect/Option"
import * as ReadableError from "../../../domain/ReadableError.ts"

/** How long a stopping runner waits for one storage call. This leaves time for a leader election. */
const waitMillisMax = 2_000
const stepMillis = 250

class StoreAbandoned extends ReadableError.Tagged("StoreAbandoned") {
  override get message(): string {
    return `the runner is stopping, and the store did not answer within ${waitMillisMax} ms; another runner will process the unfinished requests`
  }
}

/** Applies the shutdown time limit to one storage call. */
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
  // Look up the runner (`Sharding`) on each call, because it does not exist yet when the storage is built.
  return (call) =>
    Effect.flatMap(Effect.serviceOption(Sharding), (runner) => {
      if (Option.isNone(runner)) return call
      const failure = giveUp(runner.value)
      return abandonedRunners.has(runner.value) ? failure : Effect.raceFirst(call, failure)
    })
}
