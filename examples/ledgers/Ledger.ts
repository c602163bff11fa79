/** A ledger: one of very many, each with a log of its own, open where Effect's Cluster puts it. */
import * as Context from "effect/Context"
import * as Entity from "effect/cluster/Entity"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Rpc from "effect/rpc/Rpc"
import * as Schema from "effect/Schema"
import { type KekProvider, KvStore } from "../../src/index.ts"
import { SharedLogSql, SharedNode } from "../../src/shared.ts"

export const Ledger = Entity.make("Ledger", [
  /** Booked twice, it is there once. */
  Rpc.make("Book", { payload: { entry: Schema.Int } }),
  Rpc.make("Count", { success: Schema.Int })
])

/** How many are open in this process. */
export const open = { count: 0 }

const entries = Buffer.from("entry/")

const opened = Effect.gen(function* () {
  const { entityId } = yield* Entity.CurrentAddress
  const log = SharedLogSql.layer({ log: `ledger/${entityId}` })
  yield* Effect.acquireRelease(
    Effect.sync(() => void open.count++),
    () => Effect.sync(() => void open.count--)
  )
  const node = yield* Layer.build(Layer.provide(SharedNode.layerKv({ beginSealed: true }), log))
  return Context.get(node, KvStore)
})

/** `kek` opens the data keys of all ledgers. */
export const layer = (kek: Layer.Layer<KekProvider>) =>
  Ledger.toLayer(
    Effect.map(Effect.orDie(opened), (store) => ({
      Book: ({ payload }) =>
        Effect.orDie(
          Effect.asVoid(store.put(Buffer.from(`entry/${payload.entry}`), Buffer.from("booked")))
        ),
      Count: () =>
        Effect.orDie(
          Effect.map(
            store.range({ span: { _tag: "Prefix", prefix: entries }, limit: 1_000 }),
            (page) => page.entries.length
          )
        )
    })),
    { maxIdleTime: "10 seconds", concurrency: "unbounded" }
  ).pipe(Layer.provide(kek))
