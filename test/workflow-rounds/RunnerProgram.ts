/**
 * A runner that executes every order that appears in the journal, and records each step there. It gets
 * Sealog as an argument, so that it can be bundled with any release.
 */
import { randomUUID } from "node:crypto"
import * as NodeClusterSocket from "@effect/platform-node/NodeClusterSocket"
import * as NodeRuntime from "@effect/platform-node/NodeRuntime"
import * as ClusterWorkflowEngine from "effect/cluster/ClusterWorkflowEngine"
import * as RunnerAddress from "effect/cluster/RunnerAddress"
import { RunnerStorage } from "effect/cluster/RunnerStorage"
import * as ShardId from "effect/cluster/ShardId"
import { Sharding } from "effect/cluster/Sharding"
import * as ShardingConfig from "effect/cluster/ShardingConfig"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Option from "effect/Option"
import * as Schema from "effect/Schema"
import * as Activity from "effect/workflow/Activity"
import * as DurableClock from "effect/workflow/DurableClock"
import * as Workflow from "effect/workflow/Workflow"
import type * as Client from "../../src/client.ts"
import type * as Cluster from "../../src/cluster.ts"
import * as Journal from "./Journal.ts"
import * as Reattaching from "./Reattaching.ts"

/** The only argument of the process, as JSON. */
export interface Settings {
  readonly runner: string
  readonly port: number
  readonly endpoint: string
  readonly journalPath: string
  readonly expirationMillis: number
  /** A planted bug: a workflow that resumes does not find its stored results. */
  readonly isForgetful?: boolean | undefined
}

const shards = Array.from({ length: 12 }, (_, at) => ShardId.make("default", at + 1))

const Order = Workflow.make("Order", {
  payload: { order: Schema.String },
  success: Schema.Array(Schema.String),
  idempotencyKey: ({ order }) => order
})

export function main({ SealogClient }: typeof Client, storages: typeof Cluster): void {
  const settings: Settings = JSON.parse(process.argv[2] ?? "")
  const shardingConfig = {
    runnerAddress: Option.some(RunnerAddress.make("127.0.0.1", settings.port)),
    shardsPerGroup: shards.length,
    shardLockExpiration: settings.expirationMillis,
    entityMessagePollInterval: 200,
    entityTerminationTimeout: 1_000,
    refreshAssignmentsInterval: 200,
    runnerHealthCheckInterval: 1_000
  }
  const cluster = ClusterWorkflowEngine.layer.pipe(
    Layer.provideMerge(NodeClusterSocket.layer({ storage: "byo", shardingConfig })),
    Layer.provideMerge(storages.SealogRunnerStorage.layer()),
    Layer.provide(storages.SealogMessageStorage.layer()),
    Layer.provide(ShardingConfig.layer(shardingConfig)),
    Layer.provide(SealogClient.layer({ endpoints: [settings.endpoint] }))
  )
  Effect.flatMap(Journal.open(settings.journalPath), (journal) =>
    Effect.provide(
      takeOrders(settings, journal),
      Layer.provideMerge(workflow(settings, journal), cluster)
    )
  ).pipe(Effect.scoped, NodeRuntime.runMain)
}

const workflow = ({ isForgetful, runner }: Settings, { append }: Journal.Journal) =>
  Order.toLayer(({ order }) =>
    Effect.forEach(
      Journal.stepNames,
      Effect.fnUntraced(function* (name) {
        // The workflow suspends here, so even an order without a fault replays its first steps.
        if (name === "dispatch")
          yield* DurableClock.sleep({ name: "pause", duration: 50, inMemoryThreshold: 0 })
        const step = `${order}/${name}`
        yield* append({ _tag: "Reached", runner, step })
        const result = yield* Activity.make({
          name: isForgetful ? randomUUID() : name,
          success: Schema.String,
          execute: append({ _tag: "Began", runner, step }).pipe(
            Effect.andThen(Effect.sleep(60)),
            Effect.map(() => `${step}#${randomUUID()}`)
          )
        })
        yield* append({ _tag: "Received", runner, result })
        return result
      })
    )
  )

const takeOrders = Effect.fnUntraced(function* ({ runner }: Settings, journal: Journal.Journal) {
  const sharding = yield* Sharding
  while (!shards.some((shard) => sharding.hasShardId(shard)))
    yield* Effect.sleep(Journal.pollMillis)
  const listedPorts = (yield* (yield* RunnerStorage).getRunners).map(
    ([{ address }]) => address.port
  )
  // Skip earlier orders: sending them again could hide a lost one.
  yield* journal.read
  yield* journal.append({ _tag: "Ready", runner, listedPorts })
  const execute = (order: string) =>
    Reattaching.call(
      Order.execute({ order }),
      journal.append({ _tag: "Interrupted", runner, order })
    ).pipe(
      // A failed call must reach the verdict. Otherwise it would look like a hang.
      Effect.catchCause((cause) => Effect.succeed([String(cause)])),
      Effect.flatMap((results) => journal.append({ _tag: "Answered", runner, order, results }))
    )
  for (;;) {
    for (const event of yield* journal.read) {
      if (event._tag === "Ordered") yield* Effect.forkScoped(execute(event.order))
    }
    yield* Effect.sleep(Journal.pollMillis)
  }
}, Effect.scoped)
