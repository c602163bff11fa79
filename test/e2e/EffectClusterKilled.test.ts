/** Runs the test suite of each Effect cluster storage while the current leader is killed repeatedly. */
import { afterAll, assert, beforeAll, it } from "@effect/vitest"
import * as Context from "effect/Context"
import * as RunnerAddress from "effect/cluster/RunnerAddress"
import * as RunnerStorage from "effect/cluster/RunnerStorage"
import * as ShardId from "effect/cluster/ShardId"
import * as ShardingConfig from "effect/cluster/ShardingConfig"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Layer from "effect/Layer"
import * as PersistedQueue from "effect/persistence/PersistedQueue"
import * as Scope from "effect/Scope"
import { SealogPersistedQueue, SealogRunnerStorage } from "../../src/cluster.ts"
import * as SealogClient from "../../src/layers/client/SealogClient.ts"
import * as EncodedStorage from "../../src/layers/library/effect-cluster/EncodedStorage.ts"
import { KvStore } from "../../src/services/store/KvStore.ts"
import { describeMessageStorage } from "../contracts/MessageStorage.ts"
import { describePersistedQueue } from "../contracts/PersistedQueue.ts"
import { describeRunnerStorage } from "../contracts/RunnerStorage.ts"
import * as KilledCluster from "../support/KilledCluster.ts"
import { seededNumbers } from "../support/SeededNumbers.ts"

const scope = Scope.makeUnsafe()
let cluster: Effect.Success<typeof KilledCluster.make>
beforeAll(async () => {
  cluster = await Effect.runPromise(Scope.provide(KilledCluster.make, scope))
})
afterAll(async () => {
  await Effect.runPromise(Scope.close(scope, Exit.void))
  assert.isAbove(cluster.kills(), 2)
})

/** Each test has its own keys, and each program has its own client. */
let tests = 0
const prefixed = Effect.sync(() => `test-${++tests}/`)
const client = Effect.suspend(() =>
  Layer.build(Layer.fresh(SealogClient.layer({ endpoints: cluster.endpoints })))
).pipe(Effect.orDie)

describeMessageStorage(
  "MessageStorage, while members are killed",
  Effect.flatMap(prefixed, (prefix) =>
    Effect.flatMap(client, (context) =>
      Effect.provideContext(EncodedStorage.make({ prefix }), context)
    )
  )
)

const runnerStorage = (prefix: string, shardLockExpiration: number) => {
  const storage = SealogRunnerStorage.layer({ prefix }).pipe(
    Layer.provide(ShardingConfig.layer({ shardLockExpiration }))
  )
  return Effect.flatMap(client, (context) =>
    Effect.map(Effect.provideContext(Layer.build(storage), context), (built) =>
      Context.get(built, RunnerStorage.RunnerStorage)
    )
  )
}

describeRunnerStorage(
  "RunnerStorage, while members are killed",
  Effect.map(prefixed, (prefix) => (millis: number) => runnerStorage(prefix, millis))
)

describePersistedQueue(
  "PersistedQueue, while members are killed",
  Effect.map(prefixed, (prefix) =>
    Effect.flatMap(client, (context) =>
      Effect.map(
        Effect.provideContext(Layer.build(SealogPersistedQueue.layer({ prefix })), context),
        (built) => Context.get(built, PersistedQueue.PersistedQueueStore)
      )
    )
  )
)

it.live(
  "no shard is held by two runners at once, even if runners pause until their leases expire",
  () =>
    Effect.gen(function* () {
      const prefix = yield* prefixed
      const expirationMillis = 1_200
      /** A lease is renewed every sixth of its time to live, so at least five sixths always remain. */
      const sureMillis = (5 / 6) * expirationMillis
      const store = Context.get(yield* client, KvStore)
      const shards = Array.from({ length: 6 }, (_, at) => ShardId.make("default", at + 1))
      /**
       * For each shard, the last runner that acquired it, and the time until which that runner is sure to
       * hold it.
       */
      const held = new Map<string, { readonly runner: string; readonly untilMillis: number }>()
      const owners = new Map<string, string>()
      const numbers = seededNumbers(1)
      let [turns, times] = [0, 0]

      const recordOwner = Effect.fnUntraced(function* (
        runner: string,
        shard: string,
        askedAt: number
      ) {
        const other = held.get(shard)
        const isOthers = other !== undefined && other.runner !== runner
        if (isOthers) {
          turns += 1
          assert.isAtMost(
            other.untilMillis,
            performance.now(),
            `${shard} is still ${other.runner}'s`
          )
        }
        const untilMillis = askedAt + sureMillis
        held.set(shard, { runner, untilMillis })
        const entry = yield* store.get(Buffer.from(`${prefix}shard/${shard}`))
        if (performance.now() >= untilMillis) return
        times += 1
        const number = `${shard} ${entry?.revision}`
        assert.strictEqual(owners.get(number) ?? runner, runner, `${number} is of two runners`)
        owners.set(number, runner)
      })

      const run = Effect.fnUntraced(function* (runner: string) {
        const storage = yield* runnerStorage(prefix, expirationMillis)
        const address = RunnerAddress.make(runner, 1)
        while (turns < 12) {
          for (const ask of [storage.acquire, storage.refresh, storage.refresh, storage.refresh]) {
            const askedAt = performance.now()
            const ownedShards = yield* ask(address, shards)
            yield* Effect.forEach(ownedShards, (shard) =>
              recordOwner(runner, String(shard), askedAt)
            )
            yield* Effect.sleep(expirationMillis / 8)
          }
          // The runner pauses, often for long enough that the other runners take its shards.
          yield* Effect.sleep((numbers.below(20) / 10) * expirationMillis)
        }
      })
      yield* Effect.forEach(["a", "b", "c"], run, { concurrency: "unbounded" })
      assert.isAbove(times, turns)
    }).pipe(Effect.scoped)
)
