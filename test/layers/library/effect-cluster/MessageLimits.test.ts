/** What the callers of workflows and entities receive when a message is large. */
import { assert, it } from "@effect/vitest"
import * as Cause from "effect/Cause"
import {
  ClusterSchema,
  ClusterWorkflowEngine,
  Entity,
  RunnerHealth,
  RunnerStorage,
  Runners,
  Sharding,
  ShardingConfig
} from "effect/cluster"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Logger from "effect/Logger"
import { Rpc } from "effect/rpc"
import * as Schema from "effect/Schema"
import * as Stream from "effect/Stream"
import { Activity, DurableDeferred, Workflow } from "effect/workflow"
import { replyBytesMax } from "../../../../src/layers/library/effect-cluster/MessagePieces.ts"
import * as SealogMessageStorage from "../../../../src/layers/library/effect-cluster/SealogMessageStorage.ts"
import { interceptedStore } from "../../../support/InterceptedStore.ts"

const runner = ClusterWorkflowEngine.layer.pipe(
  Layer.provideMerge(Sharding.layer),
  Layer.provide(Runners.layerNoop),
  Layer.provide([RunnerHealth.layerNoop, RunnerStorage.layerMemory, SealogMessageStorage.layer()]),
  Layer.provide(
    ShardingConfig.layer({
      shardsPerGroup: 1,
      entityMessagePollInterval: 100,
      refreshAssignmentsInterval: 100,
      entityTerminationTimeout: 0
    })
  ),
  Layer.provide(Layer.effectContext(Effect.map(interceptedStore, ({ context }) => context))),
  Layer.provideMerge(Logger.layer([]))
)

const failureOf = <A, E, R>(effect: Effect.Effect<A, E, R>) =>
  Effect.matchCause(effect, { onFailure: Cause.pretty, onSuccess: () => "no failure" })

it.live(
  "a workflow activity runs only once however large its result is, and a message over the size limit fails, naming the limit",
  () => {
    const Render = Workflow.make("Render", {
      payload: { size: Schema.Int },
      success: Schema.Int,
      idempotencyKey: ({ size }) => String(size)
    })
    const runs: Array<number> = []
    const body = Render.toLayer(({ size }) => {
      const execute = Effect.as(
        Effect.sync(() => runs.push(size)),
        "x".repeat(size)
      )
      return Effect.map(
        Activity.make({ name: "render", success: Schema.String, execute }),
        ({ length }) => length
      )
    })
    return Effect.gen(function* () {
      assert.strictEqual(yield* Render.execute({ size: 1_200_000 }), 1_200_000)
      assert.include(yield* failureOf(Render.execute({ size: replyBytesMax })), "limit is 15728640")
      assert.deepStrictEqual(runs, [1_200_000, replyBytesMax])

      const signal = DurableDeferred.make("signal", { success: Schema.String })
      const token = yield* DurableDeferred.tokenFromPayload(signal, {
        workflow: Render,
        payload: { size: 1 }
      })
      const complete = DurableDeferred.succeed(signal, { token, value: "x".repeat(1_200_000) })
      assert.include(yield* failureOf(complete), "limit is 1048576")
    }).pipe(Effect.provide(Layer.provideMerge(body, runner)))
  }
)

it.live(
  "a streamed reply of an Effect cluster entity fails if a chunk exceeds the size limit, and the entity still serves the next request",
  () => {
    const Files = Entity.make("Files", [
      Rpc.make("read", { payload: { size: Schema.Int }, success: Schema.String, stream: true })
    ]).annotateRpcs(ClusterSchema.Persisted, true)
    const body = Files.toLayer({ read: ({ payload }) => Stream.make("x".repeat(payload.size)) })
    return Effect.gen(function* () {
      const client = (yield* Files.client)("a")
      const read = (size: number) =>
        Stream.runCollect(Stream.map(client.read({ size }), ({ length }) => length))
      assert.include(yield* failureOf(read(replyBytesMax)), "limit is 15728640")
      assert.deepStrictEqual(yield* read(1_200_000), [1_200_000])
    }).pipe(Effect.provide(Layer.provideMerge(body, runner)))
  }
)
