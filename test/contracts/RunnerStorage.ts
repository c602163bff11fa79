/**
 * The contract that an Effect cluster needs from its runner storage. The suite runs against each storage,
 * including Effect's in-memory storage, which supports only one runner.
 */
import { assert, describe, it } from "@effect/vitest"
import * as Cause from "effect/Cause"
import type { PersistenceError } from "effect/cluster/ClusterError"
import * as Runner from "effect/cluster/Runner"
import * as RunnerAddress from "effect/cluster/RunnerAddress"
import type { RunnerStorage } from "effect/cluster/RunnerStorage"
import * as ShardId from "effect/cluster/ShardId"
import * as Effect from "effect/Effect"
import type * as Scope from "effect/Scope"

type Storage = RunnerStorage["Service"]

/** How long a runner may stay silent. This is longer than any test runs. */
const longMillis = 600_000
const shortMillis = 1_000

/** Starts another program in the same cluster. Its runner expires after `expirationMillis` of silence. */
type Join = (expirationMillis: number) => Effect.Effect<Storage, never, Scope.Scope>

const [one, other] = [RunnerAddress.make("one", 1), RunnerAddress.make("other", 2)]
const runnerAt = (address: RunnerAddress.RunnerAddress) =>
  Runner.make({ address, groups: ["default"], weight: 1 })
const shards = (count: number, from = 1) =>
  Array.from({ length: count }, (_, at) => ShardId.make("default", from + at))
const named = (shardIds: ReadonlyArray<ShardId.ShardId>) => shardIds.map(String).toSorted()

/** `cluster` starts a new cluster. `runners` is how many runners the storage can distinguish. */
export function describeRunnerStorage<E>(
  name: string,
  cluster: Effect.Effect<Join, E, Scope.Scope>,
  runners: 1 | 2 = 2
): void {
  const alone = Effect.flatMap(cluster, (join) => join(longMillis))
  describe(name, () => {
    it.live("assigns each registered runner a different machine id, and tracks its health", () =>
      Effect.gen(function* () {
        const storage = yield* alone
        const first = yield* storage.register(runnerAt(one), true)
        const second = yield* storage.register(runnerAt(other), true)
        assert.notStrictEqual(first, second)
        yield* storage.setRunnerHealth(other, false)
        yield* storage.setRunnerHealth(RunnerAddress.make("nobody", 3), false)
        const health = (rows: Effect.Success<typeof storage.getRunners>) =>
          rows.map(([{ address }, isHealthy]) => `${address.host} ${isHealthy}`).toSorted()
        assert.deepStrictEqual(health(yield* storage.getRunners), ["one true", "other false"])
        // Effect calls this while it stops, so it may time out during an election.
        const unregister = Effect.retry(storage.unregister(one), {
          while: ({ cause }) => Cause.isTimeoutError(cause)
        })
        yield* unregister
        yield* unregister
        assert.deepStrictEqual(health(yield* storage.getRunners), ["other false"])
      }).pipe(Effect.scoped)
    )

    it.live("lets a runner acquire shards and refresh them", () =>
      Effect.gen(function* () {
        const storage = yield* alone
        assert.deepStrictEqual(named(yield* storage.acquire(one, shards(300))), named(shards(300)))
        assert.deepStrictEqual(named(yield* storage.refresh(one, shards(300))), named(shards(300)))
        yield* storage.release(one, shards(1)[0]!)
        yield* storage.releaseAll(one)
      }).pipe(Effect.scoped)
    )

    if (runners === 1) return
    const ofTwo = (
      title: string,
      body: (first: Storage, second: Storage) => Effect.Effect<void, PersistenceError>,
      firstMillis = longMillis
    ) =>
      it.live(title, () =>
        Effect.gen(function* () {
          const join = yield* cluster
          yield* body(yield* join(firstMillis), yield* join(longMillis))
        }).pipe(Effect.scoped)
      )

    ofTwo("gives each shard to only one of two competing runners", (first, second) =>
      Effect.gen(function* () {
        const all = shards(300)
        const [ofOne, ofOther] = yield* Effect.all(
          [first.acquire(one, all), second.acquire(other, all.toReversed())],
          { concurrency: 2 }
        )
        assert.deepStrictEqual(named([...ofOne, ...ofOther]), named(all))
        assert.deepStrictEqual(named(yield* first.refresh(one, all)), named(ofOne))
        assert.deepStrictEqual(named(yield* second.refresh(other, all)), named(ofOther))
      })
    )

    ofTwo("frees a shard only when its own runner releases it", (first, second) =>
      Effect.gen(function* () {
        const [a, b, c] = shards(3) as [ShardId.ShardId, ShardId.ShardId, ShardId.ShardId]
        yield* first.acquire(one, [a, b, c])
        yield* second.release(other, a)
        assert.deepStrictEqual(yield* second.acquire(other, [a, b, c]), [])
        yield* first.release(one, a)
        assert.deepStrictEqual(named(yield* second.acquire(other, [a, b, c])), named([a]))
        yield* first.releaseAll(one)
        assert.deepStrictEqual(named(yield* second.acquire(other, [a, b, c])), named([a, b, c]))
        assert.deepStrictEqual(yield* first.refresh(one, [a, b, c]), [])
      })
    )

    ofTwo(
      "frees a shard that its runner no longer refreshes, and keeps the others",
      (first, second) =>
        Effect.gen(function* () {
          const [kept, forgotten] = shards(2) as [ShardId.ShardId, ShardId.ShardId]
          yield* first.acquire(one, [kept, forgotten])
          const taking = Effect.gen(function* () {
            yield* Effect.sleep(50)
            assert.deepStrictEqual(named(yield* first.refresh(one, [kept])), named([kept]))
            return yield* second.acquire(other, [kept, forgotten])
          })
          const taken = yield* Effect.repeat(taking, { until: (acquired) => acquired.length > 0 })
          assert.deepStrictEqual(named(taken), named([forgotten]))
        }),
      shortMillis
    )

    ofTwo(
      "frees the shards of a silent runner, whose next refresh returns none",
      (first, second) =>
        Effect.gen(function* () {
          const all = shards(3)
          yield* first.acquire(one, all)
          const taking = Effect.andThen(Effect.sleep(50), second.acquire(other, all))
          const taken = yield* Effect.repeat(taking, { until: (acquired) => acquired.length > 0 })
          assert.deepStrictEqual(named(taken), named(all))
          assert.deepStrictEqual(yield* first.refresh(one, all), [])
          assert.deepStrictEqual(yield* first.acquire(one, all), [])
          assert.deepStrictEqual(named(yield* second.refresh(other, all)), named(all))
        }),
      shortMillis
    )
  })
}
