/** A runner stops promptly without its store, and an abandoned release never removes a later lock. */
import { expect, it } from "@effect/vitest"
import * as Context from "effect/Context"
import * as MessageStorage from "effect/cluster/MessageStorage"
import * as RunnerHealth from "effect/cluster/RunnerHealth"
import { RunnerStorage } from "effect/cluster/RunnerStorage"
import * as Runners from "effect/cluster/Runners"
import * as ShardId from "effect/cluster/ShardId"
import * as Sharding from "effect/cluster/Sharding"
import * as ShardingConfig from "effect/cluster/ShardingConfig"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Fiber from "effect/Fiber"
import * as Latch from "effect/Latch"
import * as Layer from "effect/Layer"
import * as References from "effect/References"
import * as Scope from "effect/Scope"
import * as TestClock from "effect/testing/TestClock"
import * as RunnerStores from "../../../support/RunnerStores.ts"

const shard = ShardId.make("default", 1)
const [a, b] = [RunnerStores.runnerAt("a"), RunnerStores.runnerAt("b")]

// Once a refresh has failed, Effect itself waits one `shardLockRefreshInterval` before it releases.
it.effect.each([
  { outage: 0, stop: 2 },
  { outage: 15, stop: 2 },
  { outage: 70, stop: 12 }
])(
  "Effect's Sharding shuts down within $stop s if the store has been unreachable for $outage s",
  ({ outage, stop }) =>
    Effect.gen(function* () {
      const storage = yield* (yield* RunnerStores.make(35_000)).join
      const scope = yield* Scope.make()
      const layer = Sharding.layer.pipe(
        Layer.provide([
          Runners.layerNoop,
          RunnerHealth.layerNoop,
          Layer.succeed(RunnerStorage, storage)
        ]),
        Layer.provide(MessageStorage.layerNoop),
        Layer.provide(ShardingConfig.layer({ shardsPerGroup: 3 }))
      )
      const sharding = Context.get(yield* Layer.buildWithScope(layer, scope), Sharding.Sharding)
      while (!sharding.hasShardId(shard)) yield* Effect.yieldNow
      storage.connection.route = () => Effect.never
      yield* TestClock.adjust(outage * 1_000)
      const stopping = yield* Effect.forkDetach(
        Effect.uninterruptible(Scope.close(scope, Exit.void))
      )
      for (let step = 0; step < stop * 50; step++) yield* TestClock.adjust(20)
      expect(stopping.pollUnsafe()).toEqual(Exit.void)
    }).pipe(Effect.provideService(References.MinimumLogLevel, "None"))
)

it.effect.each(["release", "releaseAll"] as const)(
  "a runner's `%s` call that reaches the store late does not free a shard that the runner has since acquired again",
  (method) =>
    Effect.gen(function* () {
      const { join } = yield* RunnerStores.make(35_000)
      const [first, second] = [yield* join, yield* join]
      yield* first.acquire(a.address, [shard])
      yield* first.unregister(a.address)
      const delayed: Array<Effect.Effect<unknown>> = []
      const isSent = yield* Latch.make()
      first.connection.route = (call, kind) => {
        if (kind === "read") return call
        delayed.push(Effect.orDie(call))
        return Effect.andThen(isSent.open, Effect.never)
      }
      const releasing = yield* Effect.forkChild(first[method](a.address, shard))
      yield* isSent.await
      yield* TestClock.adjust(2_000)
      yield* Fiber.join(releasing)
      first.connection.route = RunnerStores.direct
      yield* first.register(a, true)
      expect(yield* first.acquire(a.address, [shard])).toEqual([shard])
      yield* Effect.all(delayed)
      expect(yield* second.acquire(b.address, [shard])).toEqual([])
    })
)

it.effect(
  "a runner cannot refresh the lock of a shard that it never acquired, even while the clock reads zero",
  () =>
    Effect.gen(function* () {
      const storage = yield* (yield* RunnerStores.make(35_000)).join
      expect(yield* storage.refresh(a.address, [shard])).toEqual([])
    })
)

// Effect probes an unhealthy storage with an empty refresh, and gives the probe little time.
it.effect(
  "300 shards that a runner no longer refreshes are released in fewer than 20 calls to the store",
  () =>
    Effect.gen(function* () {
      const { join } = yield* RunnerStores.make(35_000)
      const [first, second] = [yield* join, yield* join]
      const shards = Array.from({ length: 300 }, (_, at) => ShardId.make("default", at + 1))
      yield* first.acquire(a.address, shards)
      let callCount = 0
      first.connection.route = (call) => {
        callCount += 1
        return call
      }
      for (let probe = 0; probe < 2; probe++) {
        yield* TestClock.adjust(20_000)
        yield* first.refresh(a.address, [])
      }
      expect(callCount).toBeLessThan(20)
      expect(yield* second.acquire(b.address, shards)).toHaveLength(300)
    })
)
