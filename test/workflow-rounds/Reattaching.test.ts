/** A caller gets its answer although the runner stops during the call. The storages are those of Effect. */

import * as NodeClusterSocket from "@effect/platform-node/NodeClusterSocket"
import { expect, it } from "@effect/vitest"
import * as Context from "effect/Context"
import * as ClusterWorkflowEngine from "effect/cluster/ClusterWorkflowEngine"
import * as MessageStorage from "effect/cluster/MessageStorage"
import * as RunnerAddress from "effect/cluster/RunnerAddress"
import * as RunnerStorage from "effect/cluster/RunnerStorage"
import * as ShardId from "effect/cluster/ShardId"
import { Sharding } from "effect/cluster/Sharding"
import * as Snowflake from "effect/cluster/Snowflake"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Fiber from "effect/Fiber"
import * as Latch from "effect/Latch"
import * as Layer from "effect/Layer"
import * as Option from "effect/Option"
import * as Queue from "effect/Queue"
import * as References from "effect/References"
import * as Schema from "effect/Schema"
import * as Scope from "effect/Scope"
import * as Workflow from "effect/workflow/Workflow"
import { keptPorts } from "../../scripts/processes/KeptPort.ts"
import { pollMillis } from "./Journal.ts"
import * as Reattaching from "./Reattaching.ts"

type Storage = MessageStorage.MessageStorage["Service"]

const Order = Workflow.make("Order", {
  payload: { order: Schema.String },
  success: Schema.String,
  idempotencyKey: ({ order }) => order
})
const orders = Order.toLayer(({ order }) => Effect.succeed(`${order} is done`))
const timing = { shardsPerGroup: 1, entityMessagePollInterval: 50, refreshAssignmentsInterval: 50 }

/** Returns the layer of one process. Without a port, the process is only a client. */
const processOf = (storage: Storage, port?: number) => {
  const runnerAddress = Option.map(Option.fromUndefinedOr(port), (port) =>
    RunnerAddress.make("127.0.0.1", port)
  )
  const shardingConfig = { ...timing, runnerAddress }
  return ClusterWorkflowEngine.layer.pipe(
    Layer.provideMerge(
      NodeClusterSocket.layer({ storage: "byo", clientOnly: port === undefined, shardingConfig })
    ),
    Layer.provide(Layer.succeed(MessageStorage.MessageStorage, storage))
  )
}

it.live(
  "a workflow's caller gets the result from the next runner if the first runner stops during the call",
  () =>
    Effect.gen(function* () {
      const { encoded } = yield* MessageStorage.MemoryDriver
      const [port] = yield* keptPorts(1)
      const start = (storage: Storage) =>
        Layer.build(Layer.fresh(Layer.provideMerge(orders, processOf(storage, port))))
      const connect = MessageStorage.makeEncoded(encoded)
      const storage = yield* connect
      const hasCall = yield* Latch.make()
      // The first runner is too slow to read the request, so the call is still open when the runner stops.
      const slowStorage: Storage = {
        ...storage,
        unprocessedMessages: () => (hasCall.isOpen() ? Effect.never : Effect.succeed([])),
        registerReplyHandler: (message) =>
          Effect.andThen(hasCall.open, storage.registerReplyHandler(message))
      }
      const first = yield* Scope.fork(yield* Effect.scope)
      const runner = yield* Scope.provide(start(slowStorage), first)
      while (!Context.get(runner, Sharding).hasShardId(ShardId.make("default", 1)))
        yield* Effect.sleep(pollMillis)

      // A client that knows no runner yet would only poll the storage. After its second listing, it knows.
      const runners = yield* RunnerStorage.RunnerStorage
      const listings = yield* Queue.dropping<void>(2)
      const getRunners = Effect.tap(runners.getRunners, Queue.offer(listings, undefined))
      const client = yield* Layer.build(Layer.fresh(processOf(yield* connect))).pipe(
        Effect.provideService(RunnerStorage.RunnerStorage, { ...runners, getRunners })
      )
      yield* Effect.replicateEffect(Queue.take(listings), 2)
      const answer = yield* Reattaching.call(Order.execute({ order: "o1" }), Effect.void).pipe(
        Effect.provideContext(client),
        Effect.forkScoped
      )
      yield* hasCall.await
      yield* Scope.close(first, Exit.void)
      yield* start(yield* connect)
      expect(yield* Fiber.join(answer)).toBe("o1 is done")
    }).pipe(
      Effect.scoped,
      Effect.provide([
        MessageStorage.MemoryDriver.layer,
        RunnerStorage.layerMemory,
        Snowflake.layerGenerator
      ]),
      Effect.provideService(References.MinimumLogLevel, "None")
    )
)

it.effect(
  "a workflow's caller gives up after four interrupted attempts, and retries no other failure",
  () =>
    Effect.gen(function* () {
      for (const [exit, expectedCount] of [
        [Exit.interrupt(), 4],
        [Exit.die("broken"), 1]
      ] as const) {
        let count = 0
        const execute = Effect.suspend(() => {
          count += 1
          return exit
        })
        expect(yield* Effect.exit(Reattaching.call(execute, Effect.void))).toEqual(exit)
        expect(count).toBe(expectedCount)
      }
    })
)
