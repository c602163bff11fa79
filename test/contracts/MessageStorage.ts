/**
 * The contract that an Effect cluster needs from its message storage. The suite runs against each storage,
 * including Effect's in-memory storage.
 */
import { assert, describe, it } from "@effect/vitest"
import * as EntityAddress from "effect/cluster/EntityAddress"
import * as EntityId from "effect/cluster/EntityId"
import * as EntityType from "effect/cluster/EntityType"
import type * as Envelope from "effect/cluster/Envelope"
import type * as MessageStorage from "effect/cluster/MessageStorage"
import type * as Reply from "effect/cluster/Reply"
import * as ShardId from "effect/cluster/ShardId"
import * as Snowflake from "effect/cluster/Snowflake"
import * as Effect from "effect/Effect"
import * as Option from "effect/Option"
import * as PersistedQueue from "effect/persistence/PersistedQueue"
import type * as Scope from "effect/Scope"

type Storage = MessageStorage.Encoded

export const now = 1_780_000_000_000
/** A time that is still in the future for a storage that reads the real clock. */
const later = 4_000_000_000_000
/** Returns ids that share one timestamp and are ordered by `at`. */
export const idAt = (at: number) =>
  String(Snowflake.make({ timestamp: now, machineId: 1 as never, sequence: at }))
export const flake = (id: string) => Snowflake.Snowflake(id)
const shard = (id: number) => ({ group: "default", id })
const shardText = (id: number) => ShardId.toString(shard(id))

export const addressOf = (entityId: string, shardId = 1) => ({
  shardId: shard(shardId),
  entityType: "Order/ü",
  entityId
})
export const fullAddress = (entityId: string, shardId = 1) =>
  new EntityAddress.EntityAddress({
    shardId: ShardId.make("default", shardId),
    entityType: EntityType.make("Order/ü"),
    entityId: EntityId.make(entityId)
  })

export const request = (
  at: number,
  address = addressOf("a"),
  tag = "Pay"
): Envelope.PartialRequestEncoded => ({
  _tag: "Request",
  requestId: idAt(at),
  address,
  tag,
  payload: { amount: at },
  headers: {}
})
export const exit = (at: number, ofRequest: number, value = "paid"): Reply.Encoded => ({
  _tag: "WithExit",
  id: idAt(at),
  requestId: idAt(ofRequest),
  exit: { _tag: "Success", value }
})
export const chunk = (
  at: number,
  ofRequest: number,
  sequence: number,
  value: unknown = sequence
): Reply.Encoded => ({
  _tag: "Chunk",
  id: idAt(at),
  requestId: idAt(ofRequest),
  sequence,
  values: [value]
})
export const save = (
  storage: Storage,
  envelope: Envelope.Encoded,
  { deliverAt, primaryKey }: { deliverAt?: number; primaryKey?: string } = {}
) =>
  storage.saveEnvelope({
    envelope,
    primaryKey: primaryKey ?? null,
    deliverAt: deliverAt ?? null
  })

/**
 * Returns the unprocessed messages of these shards: a request as its number, any other as its tag and `!`.
 */
export const given = (
  storage: Storage,
  shardIds = [1],
  options?: Parameters<Storage["unprocessedMessages"]>[2],
  at = now
) =>
  Effect.map(
    storage.unprocessedMessages(shardIds.map(shardText) as never, at, options),
    (messages) =>
      messages.map(({ envelope }) =>
        envelope._tag === "Request"
          ? (envelope.payload as { amount: number }).amount
          : `${envelope._tag}!`
      )
  )

/** The memory storage of earlier supported releases of `effect` has fewer features. */
const missing =
  "isDeadLetterCause" in PersistedQueue
    ? undefined
    : "the memory storage of this `effect` is not what it is now"

/** `isDurable` is false for Effect's memory storage, which has no transactions and accepts every reply. */
export function describeMessageStorage<E>(
  name: string,
  make: Effect.Effect<Storage, E, Scope.Scope>,
  isDurable = true
): void {
  const test = (title: string, body: (storage: Storage) => Effect.Effect<void, unknown>) =>
    it.live(title, (context) => {
      context.skip(!isDurable && missing !== undefined, missing)
      return Effect.flatMap(make, body).pipe(Effect.scoped)
    })

  describe(name, () => {
    test("delivers each request once and in order, for the requested shards", (storage) =>
      Effect.gen(function* () {
        for (const at of [1, 2, 3]) yield* save(storage, request(at))
        yield* save(storage, request(4, addressOf("b", 2)))
        yield* save(storage, request(5, addressOf("b")))
        assert.deepStrictEqual(yield* given(storage, [1], { limit: 2 }), [1, 2])
        const addresses = [fullAddress("b"), fullAddress("b", 3)]
        assert.deepStrictEqual(yield* given(storage, [1, 2], { addresses }), [5])
        assert.deepStrictEqual(yield* given(storage, [1, 2]), [3, 4])
        assert.deepStrictEqual(yield* given(storage, [1, 2]), [])
        yield* storage.resetRequests([flake(idAt(2))])
        assert.deepStrictEqual(yield* given(storage), [2])
        yield* storage.resetAddresses([fullAddress("a")])
        assert.deepStrictEqual(yield* given(storage), [1, 2, 3])
        yield* storage.resetShards([shardText(2)])
        assert.deepStrictEqual(yield* given(storage, [1, 2]), [4])
      }))

    test("delivers a scheduled request only when it is due", (storage) =>
      Effect.gen(function* () {
        yield* save(storage, request(1), { deliverAt: later })
        yield* save(storage, request(2), { deliverAt: now - 1_000 })
        assert.deepStrictEqual(yield* given(storage), [2])
        const ids = [flake(idAt(1))] as const
        assert.deepStrictEqual(yield* storage.unprocessedMessagesById([...ids], now), [])
        assert.lengthOf(yield* storage.unprocessedMessagesById([flake(idAt(2))], now), 1)
        assert.sameMembers(yield* given(storage, [1], {}, later), [1, 2])
        yield* storage.saveReply(exit(9, 1))
        yield* storage.resetShards([shardText(1)])
        assert.deepStrictEqual(yield* given(storage, [1], {}, later), [2])
      }))

    test("keeps one request per primary key, and returns its last reply to a duplicate", (storage) =>
      Effect.gen(function* () {
        const primaryKey = "k".repeat(2_000)
        assert.strictEqual((yield* save(storage, request(1), { primaryKey }))._tag, "Success")
        const again = yield* save(storage, request(2), { primaryKey })
        assert.deepStrictEqual(again, {
          _tag: "Duplicate",
          originalId: flake(idAt(1)),
          lastReceivedReply: Option.none()
        } as never)
        yield* storage.saveReply(exit(9, 1))
        const third = yield* save(storage, request(3), { primaryKey })
        assert(third._tag === "Duplicate")
        assert.deepStrictEqual(third.lastReceivedReply, Option.some(exit(9, 1)))
        assert.deepStrictEqual(
          yield* storage.requestIdForPrimaryKey(primaryKey),
          Option.some(flake(idAt(1)))
        )
        assert.deepStrictEqual(yield* storage.requestIdForPrimaryKey("another"), Option.none())
      }))

    test("does not deliver an answered request again, unless its reply is cleared", (storage) =>
      Effect.gen(function* () {
        yield* save(storage, request(1))
        assert.deepStrictEqual(yield* given(storage), [1])
        yield* storage.saveReply(exit(8, 1))
        yield* storage.resetShards([shardText(1)])
        assert.deepStrictEqual(yield* given(storage), [])
        assert.deepStrictEqual(yield* storage.repliesFor([idAt(1), idAt(2)]), [exit(8, 1)])
        yield* storage.clearReplies(flake(idAt(1)), { expectedReplyId: flake(idAt(7)) })
        assert.deepStrictEqual(yield* given(storage), [])
        yield* storage.clearReplies(flake(idAt(1)), { expectedReplyId: flake(idAt(8)) })
        assert.deepStrictEqual(yield* given(storage), [1])
        assert.deepStrictEqual(yield* storage.repliesFor([idAt(1)]), [])
        yield* storage.saveReply(exit(9, 1))
        assert.deepStrictEqual(yield* storage.repliesFor([idAt(1)]), [exit(9, 1)])
      }))

    test("stores the chunks of a reply, and omits those that were acknowledged", (storage) =>
      Effect.gen(function* () {
        yield* save(storage, request(1))
        yield* given(storage)
        yield* storage.saveReply(chunk(5, 1, 0))
        yield* storage.saveReply(chunk(6, 1, 1))
        assert.deepStrictEqual(yield* storage.repliesFor([idAt(1)]), [
          chunk(5, 1, 0),
          chunk(6, 1, 1)
        ])
        const ids = { requestId: idAt(1), address: addressOf("a") }
        yield* save(storage, { _tag: "AckChunk", id: idAt(7), replyId: idAt(5), ...ids })
        assert.deepStrictEqual(yield* storage.repliesFor([idAt(1)]), [chunk(6, 1, 1)])
        yield* save(storage, { _tag: "AckChunk", id: idAt(8), replyId: idAt(6), ...ids })
        assert.include(yield* given(storage), "AckChunk!")
        yield* storage.saveReply(exit(9, 1))
        assert.deepStrictEqual(yield* storage.repliesFor([idAt(1)]), [exit(9, 1)])
        const all = [chunk(5, 1, 0), chunk(6, 1, 1), exit(9, 1)]
        assert.deepStrictEqual(yield* storage.repliesForUnfiltered([idAt(1)]), all)
      }))

    test("delivers an interrupt once, and drops an interrupt for an unknown request", (storage) =>
      Effect.gen(function* () {
        yield* save(storage, request(1))
        yield* given(storage)
        const ids = { requestId: idAt(1), address: addressOf("a") }
        yield* save(storage, { _tag: "Interrupt", id: idAt(5), ...ids })
        assert.deepStrictEqual(yield* given(storage), ["Interrupt!"])
        assert.deepStrictEqual(yield* given(storage), [])
        yield* save(storage, { _tag: "Interrupt", id: idAt(6), ...ids, requestId: idAt(2) })
        assert.deepStrictEqual(yield* given(storage), [])
      }))

    test("finds and removes the requests of an entity", (storage) =>
      Effect.gen(function* () {
        yield* save(storage, request(1), { primaryKey: "k" })
        yield* save(storage, request(2, addressOf("a"), "Ship"))
        yield* save(storage, request(3, addressOf("b")))
        const address = fullAddress("a")
        assert.deepStrictEqual(yield* storage.requestsForAddress({ address, tag: "Pay" }), [
          request(1)
        ])
        yield* storage.clearAddress(address)
        assert.deepStrictEqual(yield* storage.requestsForAddress({ address, tag: "Pay" }), [])
        assert.deepStrictEqual(yield* given(storage), [3])
        yield* storage.saveReply(exit(9, 1))
        assert.deepStrictEqual(yield* storage.repliesFor([idAt(1)]), [])
        assert.strictEqual((yield* save(storage, request(4), { primaryKey: "k" }))._tag, "Success")
      }))

    test("deletes the requests that completed before a given time, at most `limit` in each `deleteProcessed` call", (storage) =>
      Effect.gen(function* () {
        for (const at of [1, 2, 3]) yield* save(storage, request(at))
        yield* storage.saveReply(exit(8, 1))
        yield* storage.saveReply(exit(9, 2))
        const old = { entityType: "Order/ü", completedBefore: now + 1, limit: 1 }
        assert.strictEqual(yield* storage.deleteProcessed({ ...old, completedBefore: now }), 0)
        assert.strictEqual(yield* storage.deleteProcessed({ ...old, entityType: "Other" }), 0)
        assert.strictEqual(yield* storage.deleteProcessed(old), 1)
        assert.strictEqual(yield* storage.deleteProcessed(old), 1)
        assert.strictEqual(yield* storage.deleteProcessed(old), 0)
        assert.deepStrictEqual(yield* storage.repliesFor([idAt(1), idAt(2)]), [])
        assert.deepStrictEqual(yield* given(storage), [3])
      }))

    if (!isDurable) return

    test("refuses a different second reply to a request, but accepts a repeat of the first reply", (storage) =>
      Effect.gen(function* () {
        yield* save(storage, request(1))
        yield* storage.saveReply(exit(8, 1, "first"))
        for (const late of [exit(9, 1, "second"), exit(8, 1, "same id")]) {
          assert.strictEqual((yield* Effect.flip(storage.saveReply(late)))._tag, "PersistenceError")
        }
        yield* storage.saveReply(exit(8, 1, "first"))
        assert.deepStrictEqual(yield* storage.repliesFor([idAt(1)]), [exit(8, 1, "first")])
      }))

    test("stores what a transaction writes all at once, or nothing of it", (storage) =>
      Effect.gen(function* () {
        yield* save(storage, request(1))
        const both = Effect.gen(function* () {
          yield* save(storage, request(2), { primaryKey: "k" })
          yield* storage.saveReply(exit(8, 2))
          yield* storage.saveReply(exit(9, 1))
          const again = yield* save(storage, request(3), { primaryKey: "k" })
          assert.strictEqual(again._tag, "Duplicate")
        })
        const failing = storage.withTransaction(Effect.andThen(both, Effect.fail("no")))
        assert.strictEqual(yield* Effect.flip(failing), "no")
        assert.deepStrictEqual(yield* storage.repliesFor([idAt(1), idAt(2)]), [])
        yield* storage.resetShards([shardText(1)])
        assert.deepStrictEqual(yield* given(storage), [1])
        yield* storage.withTransaction(storage.withTransaction(both))
        const replies = yield* storage.repliesFor([idAt(1), idAt(2)])
        assert.deepStrictEqual(replies, [exit(9, 1), exit(8, 2)])
      }))
  })
}
