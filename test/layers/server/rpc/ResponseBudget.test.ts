/** Responses wait for the clients that requested them. Uses real sockets in front of a memory node. */
import { assert, describe, it } from "@effect/vitest"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import * as Layer from "effect/Layer"
import * as PlainClient from "../../../../scripts/processes/PlainClient.ts"
import type { Pin, Revision } from "../../../../src/domain/Ids.ts"
import * as Limits from "../../../../src/domain/Limits.ts"
import * as ChangeFrame from "../../../../src/domain/server/api/ChangeFrame.ts"
import { ByteBudget, ConnectionBudget } from "../../../../src/domain/server/shares/ByteBudget.ts"
import { RequestRoom } from "../../../../src/layers/base/runtime/RequestRoom.ts"
import * as NodeConfigLive from "../../../../src/layers/node/NodeConfigLive.ts"
import * as ResponseBudget from "../../../../src/layers/server/rpc/ResponseBudget.ts"
import { Telemetry } from "../../../../src/services/base/Telemetry.ts"
import { RequestCaller } from "../../../../src/services/server/RequestCaller.ts"
import { KvStore } from "../../../../src/services/store/KvStore.ts"
import { settled, start } from "../../../support/Fibers.ts"
import * as FrontedCluster from "../../../support/FrontedCluster.ts"
import { servedNode } from "../../../support/ServedNode.ts"
import * as Sockets from "../../../support/Sockets.ts"
import * as UnreadingClient from "../../../support/UnreadingClient.ts"

const serve = Effect.map(servedNode, ({ endpoint, node }) => ({
  to: endpoint,
  depths: Context.get(node, Telemetry).depths
}))

describe("the responses to a client that does not read from its socket", () => {
  it.live(
    "hold at most 8 MiB of the node's memory, delay no other client, and are freed when the client disconnects",
    () =>
      Effect.gen(function* () {
        const { depths, to } = yield* serve
        const client = yield* PlainClient.connect(to)
        const value = new Uint8Array(Limits.valueBytesMax)
        yield* client.put("k", value)
        const other = yield* UnreadingClient.connecting(to)
        other.get("k", 200)
        yield* Sockets.until(() => depths.answerBytes() === 8 * Limits.mebibyte)
        assert.strictEqual((yield* client.get("k"))?.value.length, value.length)
        assert.isAtMost(depths.answerBytes(), 8 * Limits.mebibyte)
        other.kill()
        yield* Sockets.until(() => depths.answerBytes() === 0)
        // Room for a transaction's largest response is reserved, and released once it has responded.
        const get = { _tag: "Get", key: Buffer.from("k") } as const
        const put = { _tag: "Put", key: Buffer.from("l"), value: Buffer.from("v") } as const
        const { results } = yield* client.txn({
          compares: [],
          onSuccess: [get, put],
          onFailure: []
        })
        assert.strictEqual(results[0]?._tag, "Found")
        yield* Sockets.until(() => depths.answerBytes() === 0)
      })
  )
})

describe("while slow readers hold the memory that a range needs, the node", () => {
  const { mebibyte } = Limits
  /** Returns a way to reserve memory as the requests of one more connection of the same client do. */
  const connecting = Effect.map(ResponseBudget.make, (withBudget) =>
    withBudget(Effect.context<never>()).pipe(
      Effect.provideService(RequestCaller, { _tag: "Client", pin: "aa".repeat(32) as Pin }),
      Effect.map(
        (connection) => (room: "read" | "streamed", bytes: number, then: Effect.Effect<void>) =>
          Effect.flatMap(ResponseBudget.ResponseBudget, (rooms) => rooms[room].take(bytes)).pipe(
            Effect.andThen(then),
            ResponseBudget.answering,
            Effect.provideContext(connection),
            start
          )
      )
    )
  )

  it.effect.each(["read", "streamed"] as const)(
    "serves the client's gets on every connection, and then the larger request: %s",
    (room) =>
      Effect.gen(function* () {
        const connect = yield* connecting
        const slow = yield* Effect.forEach([4, 4, 3, 3], (size) =>
          Effect.flatMap(connect, (reserve) => reserve("read", size * mebibyte, Effect.never))
        )
        const [lister, getter] = [yield* connect, yield* connect]
        const range = yield* lister(room, 4 * mebibyte, Effect.void)
        for (const reserve of [getter, lister, getter, lister]) {
          const get = yield* reserve("read", 2 * mebibyte, Effect.void)
          yield* settled
          assert.isDefined(get.pollUnsafe())
        }
        assert.isUndefined(range.pollUnsafe())
        yield* Fiber.interrupt(slow[0]!)
        yield* settled
        assert.isDefined(range.pollUnsafe())
      }).pipe(
        Effect.provide(Layer.provideMerge(ResponseBudget.layer, NodeConfigLive.layer())),
        Effect.provideService(Telemetry, { depths: {} } as never)
      )
  )
})

describe("a frame of gets", () => {
  const { mebibyte } = Limits
  it.effect.each([
    { freeBytes: 4 * mebibyte, valueBytes: 400_000, answerCount: 5 },
    { freeBytes: mebibyte, valueBytes: 10, answerCount: 5 },
    { freeBytes: mebibyte, valueBytes: 400_000, answerCount: 2 },
    { freeBytes: mebibyte, valueBytes: mebibyte, answerCount: 1 }
  ])(
    "with $freeBytes free bytes answers $answerCount of 5 values of $valueBytes bytes without waiting",
    ({ answerCount, freeBytes, valueBytes }) =>
      Effect.gen(function* () {
        const { at, leader } = yield* FrontedCluster.elected()
        const store = yield* at(leader, KvStore)
        const key = Buffer.from("k")
        yield* FrontedCluster.inTime(store.put(key, new Uint8Array(valueBytes)))
        const budget = new ByteBudget({ connection: 8 * mebibyte, node: 8 * mebibyte })
        budget.takeNow(new ConnectionBudget(), 8 * mebibyte - freeBytes)
        const room = new RequestRoom(budget, new ConnectionBudget())
        const frame = yield* start(
          store.together!.getAll(Array(5).fill(key), { room, stale: true })
        )
        yield* settled
        assert.isFalse(budget.isExhausted)
        const answers = yield* FrontedCluster.inTime(Fiber.join(frame))
        assert.deepStrictEqual(
          answers.map((answer) => answer instanceof Uint8Array),
          answers.map((_, place) => place < answerCount)
        )
      })
  )
})

describe("a transaction that only reads", () => {
  const get = { _tag: "Get", key: Buffer.from("k") } as const
  const txn = { compares: [], onSuccess: [get], onFailure: [] }

  it.live("counts against the 8 MiB of its connection's reads", () =>
    Effect.gen(function* () {
      const { depths, to } = yield* serve
      const client = yield* PlainClient.connect(to)
      yield* client.put("k", new Uint8Array(Limits.valueBytesMax))
      const other = yield* UnreadingClient.connecting(to)
      other.request("KvTxn", txn, 200)
      yield* Sockets.until(() => depths.answerBytes() >= 8 * Limits.mebibyte)
      assert.strictEqual((yield* client.txn(txn)).results[0]?._tag, "Found")
      assert.isAtMost(depths.answerBytes(), 9 * Limits.mebibyte)
      other.kill()
      yield* Sockets.until(() => depths.answerBytes() === 0)
    })
  )

  it.effect(
    "reserves memory only once its read is confirmed, and then keeps only its result's size",
    () =>
      Effect.gen(function* () {
        const { at, crash, followers, leader } = yield* FrontedCluster.elected()
        const sizes: Array<number> = []
        const settle = (bytes: number) => void sizes.push(bytes)
        const room = { settle, take: (bytes: number) => Effect.sync(() => settle(bytes)) }
        const read = at(
          leader,
          Effect.flatMap(KvStore, (store) => store.txn({ ...txn, room }))
        )
        yield* FrontedCluster.inTime(read)
        assert.deepStrictEqual(sizes.splice(0), [Limits.valueBytesMax, 16])
        yield* Effect.forEach(followers, crash)
        yield* FrontedCluster.inTime(Effect.flip(read))
        assert.deepStrictEqual(sizes, [])
      })
  )
})

describe("the responses of watch streams whose client has stopped reading", () => {
  const value = new Uint8Array(Limits.valueBytesMax)
  const watchCount = 64
  /** A node whose responses to the watches of a client wait for that client. */
  const backedUp = Effect.gen(function* () {
    const { depths, to } = yield* serve
    const client = yield* PlainClient.connect(to)
    const other = yield* UnreadingClient.connecting(to)
    other.request("Watch", { span: { _tag: "Prefix", prefix: Buffer.from("k") } }, watchCount)
    // Each watch begins with a mark.
    const mark = ChangeFrame.encode([{ revision: 0 as Revision, changes: [] }]).toString("hex")
    let received = ""
    yield* Sockets.until(() => {
      received += other.socket.read()?.toString("hex") ?? ""
      return received.split(mark).length > watchCount
    })
    yield* client.put("k", value)
    yield* Sockets.until(() => depths.answerBytes() > 4 * Limits.mebibyte)
    return { client, depths, other }
  })

  it.live(
    "hold at most 8 MiB of the node's memory, which is freed when the connection closes",
    () =>
      Effect.gen(function* () {
        const { client, depths, other } = yield* backedUp
        assert.strictEqual((yield* client.get("k"))?.value.length, value.length)
        assert.isAtMost(depths.answerBytes(), 8 * Limits.mebibyte)
        other.kill()
        yield* Sockets.until(() => depths.answerBytes() === 0)
      })
  )

  it.live(
    "all arrive once the client reads again, and then reserve no memory while they await acknowledgement",
    () =>
      Effect.gen(function* () {
        const { depths, other } = yield* backedUp
        other.socket.resume()
        yield* Sockets.until(() => other.socket.bytesRead > watchCount * value.length)
        yield* Sockets.until(() => depths.answerBytes() === 0)
      })
  )
})
