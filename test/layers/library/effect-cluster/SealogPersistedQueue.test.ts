/** Runs the contract of Effect's persisted queue against Sealog, and covers a consumer that disappears. */
import { assert, it } from "@effect/vitest"
import * as Context from "effect/Context"
import * as Duration from "effect/Duration"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Layer from "effect/Layer"
import * as PersistedQueue from "effect/persistence/PersistedQueue"
import * as Scope from "effect/Scope"
import * as SealogClient from "../../../../src/layers/client/SealogClient.ts"
import * as SealogPersistedQueue from "../../../../src/layers/library/effect-cluster/SealogPersistedQueue.ts"
import { KvStore } from "../../../../src/services/store/KvStore.ts"
import { describePersistedQueue } from "../../../contracts/PersistedQueue.ts"
import { servedNode } from "../../../support/ServedNode.ts"

const joined = (address: string, lockExpiration?: number) =>
  Effect.map(
    Effect.orDie(
      Layer.build(
        Layer.provide(
          SealogPersistedQueue.layer({ prefix: "queue/", lockExpiration }),
          Layer.fresh(SealogClient.layer({ endpoints: [address] }))
        )
      )
    ),
    (context) => Context.get(context, PersistedQueue.PersistedQueueStore)
  )

describePersistedQueue(
  "Sealog's PersistedQueue with one client per program",
  Effect.map(servedNode, ({ address }) => joined(address))
)

describePersistedQueue(
  "Effect's in-memory PersistedQueue",
  Effect.map(Layer.build(Layer.fresh(PersistedQueue.layerStoreMemory)), (context) =>
    Effect.succeed(Context.get(context, PersistedQueue.PersistedQueueStore))
  ),
  1
)

it.live(
  "a queue delivers an item to another program if the program that took it stops without completing it",
  () =>
    Effect.gen(function* () {
      const { address } = yield* servedNode
      const options = {
        name: "jobs",
        maxAttempts: 2,
        retryDelay: () => Effect.die("nothing fails")
      }
      const program = yield* Scope.make()
      const store = yield* Scope.provide(joined(address), program)
      yield* store.offer({ name: "jobs", id: "1", element: { job: 1 }, isCustomId: true })
      // Take the item and never report its outcome.
      yield* Scope.provide(store.take(options), yield* Scope.make())
      yield* Scope.close(program, Exit.void)
      const other = yield* joined(address)
      const item = yield* other.take(options)
      assert.deepStrictEqual(item, { id: "1", attempts: 2, element: { job: 1 } })
    }).pipe(Effect.scoped)
)

it.live(
  "a queue's `cleanup` keeps a completed item that is offered again while the cleanup runs",
  () =>
    Effect.gen(function* () {
      const { node } = yield* servedNode
      const kv = Context.get(node, KvStore)
      let meanwhile: Effect.Effect<void, PersistedQueue.PersistedQueueError> = Effect.void
      const hook = Effect.suspend(() => {
        const once = meanwhile
        meanwhile = Effect.void
        return Effect.orDie(once)
      })
      const watched = KvStore.of({ ...kv, range: (query) => Effect.tap(kv.range(query), hook) })
      const built = yield* Layer.build(SealogPersistedQueue.layer({ prefix: "queue/" })).pipe(
        Effect.provideContext(Context.add(node, KvStore, watched))
      )
      const store = Context.get(built, PersistedQueue.PersistedQueueStore)
      const item = { name: "jobs", id: "1", element: "a", isCustomId: true }
      const taking = Effect.scoped(
        store.take({ name: "jobs", maxAttempts: 2, retryDelay: () => Effect.die("nothing fails") })
      )
      yield* store.offer(item)
      yield* taking
      meanwhile = store.offer({ ...item, element: "b", deduplicate: "untilExecuted" })
      yield* store.cleanup({ timeToLive: Duration.zero, failedTimeToLive: undefined })
      assert.strictEqual((yield* taking).element, "b")
    }).pipe(Effect.scoped)
)
