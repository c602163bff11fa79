/**
 * Effect's `RunnerStorage` on Sealog: stores the runners of a cluster and their shard locks.
 *
 * It requires `KvStore` and `Leases`, from an embedded node or a client.
 * Proof: `test/layers/library/effect-cluster/SealogRunnerStorage.test.ts`.
 */
import * as Cause from "effect/Cause"
import * as RunnerStorage from "effect/cluster/RunnerStorage"
import type { ShardingConfig } from "effect/cluster/ShardingConfig"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import type { KvStore } from "../../../services/store/KvStore.ts"
import type { Leases } from "../../../services/store/Leases.ts"
import * as OptionArguments from "../../base/calls/OptionArguments.ts"
import { failing } from "./Records.ts"
import { RunnerDeparture } from "./RunnerDeparture.ts"
import * as RunnerTable from "./RunnerTable.ts"
import * as ShardLocks from "./ShardLocks.ts"

/** Says where the runners and locks are stored. All runners of one Effect cluster need the same prefix. */
export interface Options {
  /** The key prefix in `KvStore`. Defaults to "cluster/". */
  readonly prefix?: string | undefined
}

/**
 * Provides Effect's `RunnerStorage`, which records the runners of a cluster and their shard locks.
 *
 * If a runner makes no calls for `shardLockExpiration`, its record and its locks expire. A runner that
 * restarts after a crash must also wait for its old locks to expire.
 */
export const layer = (
  options: Options = {}
): Layer.Layer<RunnerStorage.RunnerStorage, never, KvStore | Leases | ShardingConfig> =>
  Layer.fresh(Layer.effect(RunnerStorage.RunnerStorage, make(OptionArguments.ofLayer(options))))

const make = Effect.fnUntraced(function* ({ prefix = "cluster/" }: Options) {
  const runners = yield* RunnerTable.make(prefix)
  const locks = yield* ShardLocks.make(prefix)
  const departures = new Map<string, RunnerDeparture>()
  const departureOf = (address: string) => {
    const departure = departures.get(address) ?? new RunnerDeparture()
    departures.set(address, departure)
    return departure
  }
  return RunnerStorage.makeEncoded({
    getRunners: runners.getRunners,
    setRunnerHealth: runners.setRunnerHealth,
    register: (address, runner, isHealthy) =>
      Effect.andThen(departureOf(address).cancel, runners.register(address, runner, isHealthy)),
    unregister: (address) => {
      const departure = departureOf(address)
      return Effect.andThen(departure.begin, departure.limit(runners.unregister(address), timedOut))
    },
    refresh: (address, shardIds) =>
      Effect.andThen(runners.keepAlive(address), locks.refresh(address, shardIds)),
    acquire: (address, shardIds) =>
      departureOf(address).attempt(locks.acquire(address, shardIds), Effect.succeed([])),
    release: (address, shardId) =>
      departureOf(address).attempt(
        locks.release(address, shardId),
        locks.releaseLater(address, shardId)
      ),
    releaseAll: (address) => departureOf(address).attempt(locks.releaseAll(address), Effect.void)
  })
})

const timedOut = failing(
  Effect.failSync(
    () =>
      new Cause.TimeoutError(
        "the runner may still be registered, because the store did not answer in time; try again, or wait for the registration to expire"
      )
  )
)
