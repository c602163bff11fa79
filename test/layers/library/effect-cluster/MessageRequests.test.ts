/** A request is never mistaken for another, and requests keep their order. */
import { assert, it } from "@effect/vitest"
import * as Envelope from "effect/cluster/Envelope"
import { MessageStorage } from "effect/cluster/MessageStorage"
import * as ShardingConfig from "effect/cluster/ShardingConfig"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Option from "effect/Option"
import * as EncodedStorage from "../../../../src/layers/library/effect-cluster/EncodedStorage.ts"
import * as SealogMessageStorage from "../../../../src/layers/library/effect-cluster/SealogMessageStorage.ts"
import {
  addressOf,
  chunk,
  exit,
  flake,
  fullAddress,
  given,
  idAt,
  request,
  save
} from "../../../contracts/MessageStorage.ts"
import { interceptedStore } from "../../../support/InterceptedStore.ts"

const setUp = Effect.gen(function* () {
  const node = yield* interceptedStore
  const storage = yield* Effect.provideContext(EncodedStorage.make({}), node.context)
  return { ...node, storage }
})

it.effect(
  "two requests are not treated as duplicates if their different addresses and ids concatenate to the same primary key",
  () =>
    Effect.gen(function* () {
      const { context, keysUnder, storage } = yield* setUp
      const layer = Layer.provide(SealogMessageStorage.layer(), ShardingConfig.layerDefaults)
      const service = yield* Effect.provideContext(Effect.provide(MessageStorage, layer), context)
      const first = { address: fullAddress("a"), tag: "Pay", id: "Pay/1" }
      const second = { address: fullAddress("a/Pay"), tag: "Pay", id: "1" }
      const primaryKey = Envelope.primaryKeyByAddress(first)
      const lookUp = Effect.forEach([first, second], (target) =>
        Effect.map(service.requestIdForPrimaryKey(target), Option.getOrUndefined)
      )
      yield* save(storage, request(1), { primaryKey })
      assert.deepStrictEqual(yield* lookUp, [flake(idAt(1)), undefined])
      yield* save(storage, request(2, addressOf("a/Pay")), { primaryKey })
      assert.deepStrictEqual(yield* lookUp, [flake(idAt(1)), flake(idAt(2))])
      yield* storage.clearAddress(first.address)
      const duplicate = yield* save(storage, request(3, addressOf("a/Pay")), { primaryKey })
      assert.propertyVal(duplicate, "originalId", flake(idAt(2)))
      yield* storage.clearAddress(second.address)
      assert.deepStrictEqual(yield* keysUnder("cluster/"), [])
    })
)

it.effect(
  "the message storage saves a request as new if the earlier request with the same primary key is deleted during the save",
  () =>
    Effect.gen(function* () {
      const { hooks, storage, store } = yield* setUp
      yield* save(storage, request(1), { primaryKey: "k" })
      hooks.txn = (options) => {
        hooks.txn = store.txn
        return Effect.tap(store.txn(options), Effect.orDie(storage.clearAddress(fullAddress("a"))))
      }
      yield* save(storage, request(2), { primaryKey: "k" })
      assert.deepStrictEqual(yield* given(storage), [2])
    })
)

it.effect(
  "the message storage refuses a request whose id is already used by a request for another entity",
  () =>
    Effect.gen(function* () {
      const { storage } = yield* setUp
      yield* save(storage, request(1))
      assert.strictEqual((yield* save(storage, request(1)))._tag, "Duplicate")
      const { cause } = yield* Effect.flip(save(storage, request(1, addressOf("b"))))
      assert.propertyVal(cause, "_tag", "RequestIdTaken")
    })
)

it.effect(
  "the message storage delivers requests with negative ids in order, and can complete such a request that an earlier release stored",
  () =>
    Effect.gen(function* () {
      const { keysUnder, storage, store } = yield* setUp
      const idOf = (at: number) => String(-7_000_000_000_000_000_100n + BigInt(at))
      for (const at of [1, 2, 3]) yield* save(storage, { ...request(at), requestId: idOf(at) })
      assert.deepStrictEqual(yield* given(storage, [1], { limit: 2 }), [1, 2])
      const chunks = [5, 6].map((at) => ({ ...chunk(at, 1, at), id: idOf(at), requestId: idOf(1) }))
      yield* Effect.forEach(chunks, storage.saveReply)
      assert.deepStrictEqual(yield* storage.repliesFor([idOf(1)]), chunks)

      const key = (yield* keysUnder("cluster/message/todo/"))[2]!
      const { value } = (yield* store.get(Buffer.from(key)))!
      yield* store.delete(Buffer.from(key))
      yield* store.put(Buffer.from(`cluster/message/todo/0000000000000000/${idOf(3)}`), value)
      yield* storage.saveReply({ ...exit(9, 3), requestId: idOf(3) })
      assert.lengthOf(yield* keysUnder("cluster/message/todo/"), 2)
    })
)
