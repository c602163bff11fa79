/**
 * One of three processes with a runner of Effect's cluster: `node runner.ts NAME SETTINGS`.
 *
 * Each line on stdin has a number of callers and a number of seconds. The callers send messages to entities
 * across the cluster for that long, and the process prints their measurements.
 */
import { join } from "node:path"
import { createInterface } from "node:readline"
import * as NodeClusterSocket from "@effect/platform-node/NodeClusterSocket"
import * as NodeRuntime from "@effect/platform-node/NodeRuntime"
import * as PgClient from "@effect/sql-pg/PgClient"
import * as ClusterSchema from "effect/cluster/ClusterSchema"
import * as Entity from "effect/cluster/Entity"
import * as RunnerAddress from "effect/cluster/RunnerAddress"
import type * as Sharding from "effect/cluster/Sharding"
import * as ShardingConfig from "effect/cluster/ShardingConfig"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Option from "effect/Option"
import * as Redacted from "effect/Redacted"
import * as References from "effect/References"
import * as Rpc from "effect/rpc/Rpc"
import * as Schema from "effect/Schema"
import * as Stream from "effect/Stream"
import { Cutover, EncryptionAdmin, KekProviderFile, Member, NodeName } from "../../src/index.ts"
import * as GcTuning from "../../src/layers/command/serve/GcTuning.ts"
import * as SealogMessageStorage from "../../src/layers/library/effect-cluster/SealogMessageStorage.ts"
import * as SealogRunnerStorage from "../../src/layers/library/effect-cluster/SealogRunnerStorage.ts"
import { seededNumbers } from "../../test/support/SeededNumbers.ts"
import * as Callers from "../cluster/Callers.ts"
import type { Settings } from "./RunnerProcesses.ts"

const entityCount = 1_000

const [name = "", settingsJson = ""] = process.argv.slice(2)
const settings: Settings = JSON.parse(settingsJson)

const Counter = Entity.make("Counter", [
  Rpc.make("Add", { payload: { amount: Schema.Int }, success: Schema.Int }).annotate(
    ClusterSchema.Persisted,
    true
  )
])

const counters = Counter.toLayer(
  Effect.sync(() => {
    let sum = 0
    return {
      Add: ({ payload }: { readonly payload: { readonly amount: number } }) =>
        Effect.sync(() => {
          sum += payload.amount
          return sum
        })
    }
  })
)

const shardingConfig = {
  runnerAddress: Option.some(RunnerAddress.make("127.0.0.1", settings.runners[name]!))
}

const sql = (url: string) =>
  NodeClusterSocket.layer({ storage: "sql", shardingConfig }).pipe(
    Layer.provide(PgClient.layer({ url: Redacted.make(url) }))
  )

const sealog = ({ bootstrap, directory, kekFile }: NonNullable<Settings["sealog"]>) => {
  const member = Member.layerKv({
    directory: join(directory, name),
    nodeName: NodeName.make(name),
    bootstrap
  }).pipe(Layer.provide(KekProviderFile.layer({ path: kekFile })))
  const sealing = Effect.gen(function* () {
    if (name !== "n1") return
    yield* (yield* EncryptionAdmin).enableStorageEnvelope
    yield* (yield* Cutover).enableRaftEnvelope
  })
  const storage = Layer.mergeAll(
    SealogRunnerStorage.layer({ prefix: "cluster/" }),
    SealogMessageStorage.layer({ prefix: "cluster/" }),
    Layer.effectDiscard(sealing)
  ).pipe(Layer.provide([member, ShardingConfig.layer(shardingConfig)]))
  return NodeClusterSocket.layer({ storage: "byo", shardingConfig }).pipe(Layer.provide(storage))
}

const program = Effect.gen(function* () {
  yield* GcTuning.ofProcess
  const clientOf = yield* Counter.client
  const numbers = seededNumbers(settings.runners[name]!)
  const call = Effect.suspend(() =>
    clientOf(`counter-${numbers.below(entityCount)}`).Add({ amount: 1 })
  )
  yield* Stream.fromAsyncIterable(createInterface(process.stdin), String).pipe(
    Stream.runForEach((line) => {
      const [callers = 0, seconds = 0] = line.split(" ").map(Number)
      return Effect.map(Callers.runFor(seconds, { callers, call }), (stretch) =>
        console.log(JSON.stringify(stretch))
      )
    })
  )
})

const cluster: Layer.Layer<Sharding.Sharding, unknown> =
  settings.postgres === undefined ? sealog(settings.sealog!) : sql(settings.postgres)

program.pipe(
  Effect.scoped,
  Effect.provide(Layer.provideMerge(counters, cluster)),
  Effect.provideService(References.MinimumLogLevel, "Error"),
  NodeRuntime.runMain
)
