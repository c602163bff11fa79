/** Runs the message storage contract of an Effect cluster against Sealog. */
import { assert, it } from "@effect/vitest"
import * as Context from "effect/Context"
import * as MessageStorage from "effect/cluster/MessageStorage"
import * as Snowflake from "effect/cluster/Snowflake"
import * as Deferred from "effect/Deferred"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Fiber from "effect/Fiber"
import * as Layer from "effect/Layer"
import * as SealogClient from "../../../../src/layers/client/SealogClient.ts"
import * as EncodedStorage from "../../../../src/layers/library/effect-cluster/EncodedStorage.ts"
import { KvStore } from "../../../../src/services/store/KvStore.ts"
import {
  describeMessageStorage,
  exit,
  given,
  request,
  save
} from "../../../contracts/MessageStorage.ts"
import { servedNode } from "../../../support/ServedNode.ts"

const ours = EncodedStorage.make({ prefix: "cluster/" })

describeMessageStorage(
  "Sealog's MessageStorage over a remote client",
  Effect.gen(function* () {
    const { address } = yield* servedNode
    const client = yield* Layer.build(SealogClient.layer({ endpoints: [address] }))
    return yield* Effect.provideContext(ours, client)
  })
)

describeMessageStorage(
  "Sealog's MessageStorage on an embedded node",
  Effect.flatMap(servedNode, ({ node }) => Effect.provideContext(ours, node))
)

describeMessageStorage(
  "Effect's in-memory MessageStorage",
  MessageStorage.MemoryDriver.make.pipe(
    Effect.map(({ encoded }) => encoded),
    Effect.provide(Snowflake.layerGenerator)
  ),
  false
)

it.live(
  "the message storage does not deliver a request that gets its reply during the scan for unprocessed messages",
  () =>
    Effect.gen(function* () {
      const { node } = yield* servedNode
      const store = Context.get(node, KvStore)
      const hasLooked = yield* Deferred.make<void>()
      const isAnswered = yield* Deferred.make<void>()
      let isSlow = false
      const range: typeof store.range = (options) =>
        Effect.tap(store.range(options), () =>
          isSlow
            ? Effect.andThen(Deferred.succeed(hasLooked, undefined), Deferred.await(isAnswered))
            : Effect.void
        )
      const storage = yield* Effect.provideService(ours, KvStore, { ...store, range })
      yield* save(storage, request(1))
      assert.deepStrictEqual(yield* given(storage), [1])
      isSlow = true
      const looking = yield* Effect.forkChild(given(storage))
      yield* Deferred.await(hasLooked)
      yield* storage.saveReply(exit(2, 1))
      yield* Deferred.succeed(isAnswered, undefined)
      assert.deepStrictEqual(yield* Fiber.join(looking), [])
    }).pipe(Effect.scoped)
)

it.live(
  "if a scan for unprocessed messages fails midway, the next scan delivers the requests that it had found",
  () =>
    Effect.gen(function* () {
      const { node } = yield* servedNode
      const store = Context.get(node, KvStore)
      let pages = 0
      let lostPage = 0
      const range: typeof store.range = (options) =>
        Effect.suspend(() => {
          pages += 1
          return pages === lostPage ? Effect.die("lost") : store.range(options)
        })
      const storage = yield* Effect.provideService(ours, KvStore, { ...store, range })
      for (const at of [1, 2, 3]) yield* save(storage, request(at))
      assert.deepStrictEqual(yield* given(storage, [1], { limit: 1 }), [1])
      // The next scan finds both messages on its first page, and then loses its second page.
      lostPage = pages + 2
      assert.isTrue(Exit.isFailure(yield* Effect.exit(given(storage))))
      assert.deepStrictEqual(yield* given(storage), [2, 3])
    }).pipe(Effect.scoped)
)
