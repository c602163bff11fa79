/** An exception in a program's callback is logged as an error, and harms no other call. */
import { describe, expect, it } from "@effect/vitest"
import * as Cause from "effect/Cause"
import * as Duration from "effect/Duration"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Layer from "effect/Layer"
import * as Logger from "effect/Logger"
import { RateLimiterStore } from "effect/persistence/RateLimiter"
import * as Schema from "effect/Schema"
import * as Stream from "effect/Stream"
import { SealogClient } from "../../../src/client.ts"
import {
  EncryptionAdmin,
  KekProviderNone,
  Kv,
  KvOperation,
  KvSpan,
  KvValues,
  LeaseId,
  Leases,
  Member,
  MemoryCluster,
  NodeName,
  NodeProcedures,
  runProcedure,
  SealogLocks,
  SealogRateLimiterStore,
  Watch
} from "../../../src/index.ts"
import { servedNode } from "../../support/ServedNode.ts"

const node = Layer.suspend(() =>
  Member.layerKvMemory({ cluster: new MemoryCluster(["n1"]), nodeName: NodeName.make("n1") })
).pipe(Layer.provide(KekProviderNone.layer))

const client = Layer.unwrap(
  Effect.map(servedNode, ({ address }) => SealogClient.layer({ endpoints: [address] }))
)

const calls = {
  put: Kv.put("a", "1"),
  get: Kv.get("a"),
  range: Kv.count(),
  txn: Kv.txn({ onSuccess: [KvOperation.get("a"), KvOperation.put("b", "1")] }),
  modify: Effect.flatMap(KvValues.make({ prefix: "c/", value: Schema.String }), (view) =>
    view.upsert("c", () => "1")
  ),
  lease: Effect.flatMap(LeaseId.random, (leaseId) =>
    Leases.use(({ grant }) => grant({ leaseId, ttlMillis: 60_000 }))
  ),
  watch: Watch.use(({ changes }) => Stream.runHead(changes({ span: KvSpan.key("tick") }))),
  lock: SealogLocks.withLock(Effect.void, "lock"),
  limit: RateLimiterStore.use(({ fixedWindow }) =>
    fixedWindow({ key: "limit", tokens: 1, refillRate: Duration.seconds(1), limit: undefined })
  )
}

describe.each([
  // A node reports its status without a wait.
  ["a node", node, { ...calls, procedure: runProcedure(NodeProcedures.checkCluster()) }],
  ["a client", client, { ...calls, status: EncryptionAdmin.status }]
])("an exception in the callback of a call to %s", (_, services, kinds) => {
  it.live.each(Object.entries(kinds))("is logged, and harms no other %s", ([, call]) => {
    const errors: Array<unknown> = []
    const logger = Logger.make(({ cause, logLevel }) => {
      if (logLevel === "Error") errors.push(Cause.squash(cause))
    })
    const bug = new Error("headers already sent")
    return Effect.gen(function* () {
      const runCallback = Effect.runCallbackWith(yield* Effect.context<never>())
      yield* Effect.forkScoped(Effect.forever(Effect.delay(Kv.put("tick", ""), 5)))
      let thrownCount = 0
      const run = (at: number) =>
        new Promise<boolean>((resolve) => {
          // A call that ends at once throws to the program itself.
          let isLater = false
          runCallback(call as Effect.Effect<unknown>, {
            onExit: (exit) => {
              resolve(Exit.isSuccess(exit))
              if (at % 2 === 1 || !isLater) return
              thrownCount += 1
              throw bug
            }
          })
          isLater = true
        })
      const results = yield* Effect.promise(() => Promise.all([0, 1, 2, 3].map(run)))
      expect(results).toEqual([true, true, true, true])
      yield* Kv.put("after", "1")
      expect([thrownCount, errors]).toEqual([2, [bug, bug]])
    }).pipe(
      Effect.provide(
        Layer.merge(SealogLocks.layer(), SealogRateLimiterStore.layer()).pipe(
          Layer.provideMerge(services),
          Layer.provideMerge(Logger.layer([logger]))
        )
      )
    )
  })
})
