/** Runner storages of several processes on one memory node, each with a connection that a test can break. */
import * as Context from "effect/Context"
import * as Runner from "effect/cluster/Runner"
import * as RunnerAddress from "effect/cluster/RunnerAddress"
import { RunnerStorage } from "effect/cluster/RunnerStorage"
import * as ShardingConfig from "effect/cluster/ShardingConfig"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as SealogRunnerStorage from "../../src/layers/library/effect-cluster/SealogRunnerStorage.ts"
import { MemoryDisk } from "../../src/layers/storage/MemoryDisk.ts"
import { KvStore } from "../../src/services/store/KvStore.ts"
import { Leases } from "../../src/services/store/Leases.ts"
import { memoryNode } from "./MemoryNode.ts"
import { ready } from "./NodeCalls.ts"

export const runnerAt = (host: string) =>
  Runner.make({ address: RunnerAddress.make(host, 1), groups: ["default"], weight: 1 })

/** Intercepts a call to the store, for example to fail or delay it. */
export type Route = <A, E>(
  call: Effect.Effect<A, E>,
  kind: "read" | "write" | "lease"
) => Effect.Effect<A, E>
export const direct: Route = (call) => call

export const make = Effect.fnUntraced(function* (shardLockExpiration: number) {
  const node = yield* Layer.build(memoryNode({ disk: new MemoryDisk() }))
  yield* Effect.provideContext(ready, node)
  const [store, leases] = [Context.get(node, KvStore), Context.get(node, Leases)]
  const join = Effect.gen(function* () {
    const connection = { route: direct }
    const route: Route = (call, kind) => Effect.suspend(() => connection.route(call, kind))
    const layer = Layer.provide(SealogRunnerStorage.layer(), [
      ShardingConfig.layer({ shardLockExpiration }),
      Layer.succeed(KvStore, {
        ...store,
        get: (key, options) => route(store.get(key, options), "read"),
        range: (options) => route(store.range(options), "read"),
        txn: (txn) => route(store.txn(txn), txn.compares.length > 0 ? "write" : "read")
      }),
      Layer.succeed(Leases, {
        ...leases,
        grant: (options) => route(leases.grant(options), "lease"),
        keepAlive: (leaseId) => route(leases.keepAlive(leaseId), "lease"),
        revoke: (leaseId) => route(leases.revoke(leaseId), "lease")
      })
    ])
    const storage = Context.get(yield* Layer.build(layer), RunnerStorage)
    const hosts = Effect.map(storage.getRunners, (all) => all.map(([{ address }]) => address.host))
    return { ...storage, connection, hosts }
  })
  return { join, leases, store }
})
