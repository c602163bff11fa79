/** Replies of any size are stored completely and exactly once, and leave nothing behind. */
import { assert, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Logger from "effect/Logger"
import * as Option from "effect/Option"
import * as TestClock from "effect/testing/TestClock"
import { ValueTooLarge } from "../../../../src/domain/store/kv/Errors.ts"
import * as EncodedStorage from "../../../../src/layers/library/effect-cluster/EncodedStorage.ts"
import { replyBytesMax } from "../../../../src/layers/library/effect-cluster/MessagePieces.ts"
import {
  chunk,
  exit,
  flake,
  fullAddress,
  given,
  idAt,
  now,
  request,
  save
} from "../../../contracts/MessageStorage.ts"
import { interceptedStore } from "../../../support/InterceptedStore.ts"

/** Takes two pieces, with multi-byte characters at the boundary. */
const large = "€ü".repeat(220_000)
const retention = { entityType: "Order/ü", completedBefore: now + 1, limit: 10 }
const chunkPrefix = "cluster/message/chunk/"

const setUp = Effect.gen(function* () {
  const node = yield* interceptedStore
  const storage = yield* Effect.provideContext(EncodedStorage.make({}), node.context)
  yield* save(storage, request(1), { primaryKey: "k" })
  return { ...node, storage, replies: storage.repliesFor([idAt(1)]) }
})

it.effect(
  "the message storage stores large streamed and final replies, and `deleteProcessed` removes all of their keys",
  () =>
    Effect.gen(function* () {
      const { keysUnder, replies, storage } = yield* setUp
      const all = [chunk(5, 1, 0, large), chunk(6, 1, 1), exit(7, 1, large)]
      for (const reply of all) yield* Effect.repeat(storage.saveReply(reply), { times: 1 })
      assert.deepStrictEqual(yield* replies, all)
      const duplicate = yield* save(storage, request(2), { primaryKey: "k" })
      assert(duplicate._tag === "Duplicate")
      assert.deepStrictEqual(duplicate.lastReceivedReply, Option.some(all[2]!))
      assert.strictEqual(yield* storage.deleteProcessed(retention), 1)
      assert.deepStrictEqual(yield* keysUnder("cluster/"), [])
    })
)

it.effect(
  "the message storage stores a reply of the maximum size inside a transaction, and replaces a larger reply with an error that names the limit",
  () =>
    Effect.gen(function* () {
      const { keysUnder, replies, storage } = yield* setUp
      const text = "x".repeat(replyBytesMax - JSON.stringify(exit(7, 1, "")).length)
      yield* storage.withTransaction(storage.saveReply(exit(7, 1, text)))
      assert.isTrue(JSON.stringify(yield* replies) === JSON.stringify([exit(7, 1, text)]))
      yield* storage.clearReplies(flake(idAt(1)), { expectedReplyId: flake(idAt(7)) })
      assert.deepStrictEqual(yield* keysUnder(chunkPrefix), [])
      yield* Effect.flip(storage.saveReply(exit(8, 1, text.concat("x"))))
      assert.match(JSON.stringify(yield* replies), /"Die".*the limit is 15728640 bytes/)
      assert.deepStrictEqual(yield* given(storage), [])
    })
)

it.effect(
  "a crash while a large reply is being split across several keys leaves no visible reply, and the next reply removes those keys",
  () =>
    Effect.gen(function* () {
      const { beforeTxn, keysUnder, replies, storage } = yield* setUp
      for (const number of [2, 3]) {
        beforeTxn(number, Effect.die("crash"))
        assert.isTrue(Exit.isFailure(yield* Effect.exit(storage.saveReply(exit(number, 1, large)))))
        assert.deepStrictEqual(yield* replies, [])
        assert.lengthOf(yield* keysUnder(chunkPrefix), number - 1)
      }
      assert.deepStrictEqual(yield* given(storage), [1])
      yield* storage.saveReply(exit(9, 1))
      assert.deepStrictEqual(yield* keysUnder(chunkPrefix), [])
    })
)

it.effect.each([1, 2, 3])(
  "saving a large reply in several transactions fails if another reply to the same request is stored before transaction %i",
  (number) =>
    Effect.gen(function* () {
      const { beforeTxn, replies, storage } = yield* setUp
      const winner = exit(8, 1, "y".repeat(1_100_000))
      beforeTxn(number, storage.saveReply(winner))
      yield* Effect.flip(storage.saveReply(exit(7, 1, large)))
      yield* Effect.flip(storage.saveReply(exit(9, 1)))
      assert.deepStrictEqual(yield* replies, [winner])
    })
)

it.effect(
  "a large reply that is split across several keys is stored intact, even if a concurrent save overwrites those keys and rolls back",
  () =>
    Effect.gen(function* () {
      const { beforeTxn, replies, storage } = yield* setUp
      const rival = Effect.andThen(storage.saveReply(exit(8, 1, large)), Effect.fail("rollback"))
      beforeTxn(3, Effect.flip(storage.withTransaction(rival)))
      yield* storage.saveReply(exit(7, 1, large))
      assert.deepStrictEqual(yield* replies, [exit(7, 1, large)])
    })
)

it.effect(
  "the message storage refuses a second chunk for the same position in a streamed reply",
  () =>
    Effect.gen(function* () {
      const { replies, storage } = yield* setUp
      yield* storage.saveReply(chunk(5, 1, 0))
      yield* Effect.flip(storage.saveReply(chunk(6, 1, 0)))
      assert.deepStrictEqual(yield* replies, [chunk(5, 1, 0)])
    })
)

it.effect(
  "the message storage's `clearAddress` leaves no key behind, even if a reply chunk is saved while it deletes the request",
  () =>
    Effect.gen(function* () {
      const { beforeTxn, keysUnder, storage } = yield* setUp
      beforeTxn(1, storage.saveReply(chunk(5, 1, 0)))
      yield* storage.clearAddress(fullAddress("a"))
      assert.deepStrictEqual(yield* keysUnder("cluster/"), [])
    })
)

it.effect(
  "the message storage's `deleteProcessed` keeps a request that becomes unprocessed again because its replies are cleared concurrently",
  () =>
    Effect.gen(function* () {
      const { beforeTxn, storage } = yield* setUp
      yield* storage.saveReply(exit(7, 1))
      beforeTxn(1, storage.clearReplies(flake(idAt(1))))
      assert.strictEqual(yield* storage.deleteProcessed(retention), 0)
      assert.deepStrictEqual(yield* given(storage), [1])
    })
)

it.effect(
  "a large final reply is split across keys that earlier releases ignore, and reading it fails with ReplyDamaged if one key is missing",
  () =>
    Effect.gen(function* () {
      const { keysUnder, replies, storage, store } = yield* setUp
      yield* storage.saveReply(exit(7, 1, large))
      assert.deepStrictEqual(yield* keysUnder("cluster/message/exit/"), [])
      const keys = (yield* keysUnder(chunkPrefix)).map((key) => Buffer.from(key))
      assert.lengthOf(keys, 3)
      for (const key of keys) {
        const { id, requestId } = JSON.parse(Buffer.from((yield* store.get(key))!.value).toString())
        assert.deepStrictEqual([id, requestId], [idAt(7), undefined])
      }
      yield* store.delete(keys[2]!)
      assert.propertyVal((yield* Effect.flip(replies)).cause, "_tag", "ReplyDamaged")
    })
)

it.effect(
  "the message storage logs a repeated failure of one operation only once in 10 seconds",
  () => {
    const lines: Array<string> = []
    const logger = Logger.make(({ message }) => lines.push(String(message)))
    return Effect.gen(function* () {
      const { hooks, replies, storage } = yield* setUp
      const failure = new ValueTooLarge({ bytes: 2, bytesMax: 1 })
      hooks.txn = () => Effect.fail(failure)
      yield* Effect.repeat(Effect.flip(replies), { times: 3 })
      yield* Effect.flip(storage.saveReply(exit(7, 1)))
      yield* TestClock.adjust("10 seconds")
      yield* Effect.flip(replies)
      const operations = ["read replies", "store a reply", "read replies"]
      assert.deepStrictEqual(
        lines,
        operations.map((name) => `cannot ${name}: ${failure.message}`)
      )
    }).pipe(Effect.provide(Logger.layer([logger])))
  }
)
