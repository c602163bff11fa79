/** SPEC §22: small responses are sent before earlier ones are confirmed. A stalled client costs little. */
import { assert, describe, it } from "@effect/vitest"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Queue from "effect/Queue"
import type { FromClientEncoded, ResponseChunkEncoded } from "effect/rpc/RpcMessage"
import * as RpcServer from "effect/rpc/RpcServer"
import * as StreamWindow from "../../../../src/layers/server/rpc/StreamWindow.ts"
import { seededNumbers } from "../../../support/SeededNumbers.ts"

const client = 7
const requestId = "1"
type Receive = (clientId: number, message: FromClientEncoded) => Effect.Effect<void>

/** A server that sends responses of these sizes, each after the previous response is confirmed to it. */
const serving = Effect.fnUntraced(function* (sizes: ReadonlyArray<number>, tag = "Watch") {
  const underWay: Array<number> = []
  const disconnects = yield* Queue.make<number>()
  let fromClient: Receive = () => Effect.void
  const wire = Layer.succeed(RpcServer.Protocol, {
    disconnects,
    send: (_clientId: number, answer: { readonly _tag: string; readonly values: Uint8Array }) =>
      Effect.sync(() => void (answer._tag === "Chunk" && underWay.push(answer.values.length))),
    run: (receive: Receive) => {
      fromClient = receive
      return Effect.never
    }
  } as never)
  const built = yield* Layer.build(Layer.provide(StreamWindow.layer, wire))
  const protocol = Context.get(built, RpcServer.Protocol)
  let sent = 0
  let isFree = true
  const sendAll = Effect.gen(function* () {
    while (isFree && sent < sizes.length) {
      isFree = false
      const values = new Uint8Array(sizes[sent++]!) as unknown as ResponseChunkEncoded["values"]
      yield* protocol.send(client, { _tag: "Chunk", requestId, values })
    }
  })
  const received: Receive = (_clientId, message) =>
    Effect.sync(() => {
      if (message._tag === "Request") return
      assert.isFalse(isFree, "nothing waits for this")
      isFree = message._tag === "Ack"
    })
  yield* Effect.forkScoped(protocol.run(received), { startImmediately: true })
  yield* fromClient(client, {
    _tag: "Request",
    id: requestId,
    tag,
    payload: undefined,
    headers: []
  })
  const confirm = Effect.suspend(() => {
    underWay.shift()
    return Effect.andThen(fromClient(client, { _tag: "Ack", requestId }), sendAll)
  })
  return { confirm, disconnects, protocol, sendAll, sentCount: () => sent, underWay }
})

describe("the flow control of a streaming RPC", () => {
  it.effect(
    "sends at most `aheadMax` unacknowledged responses, and sends nothing after a large response until it is acknowledged",
    () =>
      Effect.gen(function* () {
        const numbers = seededNumbers(11)
        const large = StreamWindow.smallBytesMax + 1
        const sizes = Array.from({ length: 3_000 }, () => (numbers.below(20) === 0 ? large : 10))
        const { confirm, sendAll, sentCount, underWay } = yield* serving(sizes)
        yield* sendAll
        let most = 0
        while (underWay.length > 0) {
          most = Math.max(most, underWay.length)
          assert.isAtMost(underWay.length, StreamWindow.aheadMax)
          const largeAt = underWay.indexOf(large)
          assert(largeAt < 0 || largeAt === underWay.length - 1, "nothing follows a large one")
          yield* confirm
        }
        assert.strictEqual(sentCount(), sizes.length)
        assert.strictEqual(most, StreamWindow.aheadMax)
      }).pipe(Effect.scoped)
  )

  it.effect.each([257, 1_280])("sends eight pieces of a backup per round trip, of %i KiB", (size) =>
    Effect.gen(function* () {
      const sizes = Array(20).fill(size * 1024)
      const { confirm, sendAll, underWay } = yield* serving(sizes, "SnapshotSave")
      yield* sendAll
      const roundTrips: Array<number> = []
      while (underWay.length > 0) {
        roundTrips.push(underWay.length)
        yield* Effect.replicateEffect(confirm, underWay.length)
      }
      assert.deepStrictEqual(roundTrips, [8, 8, 4])
    }).pipe(Effect.scoped)
  )

  it.effect(
    "stops sending to a client that acknowledges nothing, and still reports that client's disconnect to the RPC server",
    () =>
      Effect.gen(function* () {
        const { disconnects, protocol, sendAll, underWay } = yield* serving(Array(50).fill(10))
        yield* sendAll
        assert.lengthOf(underWay, StreamWindow.aheadMax)
        yield* Queue.offer(disconnects, client)
        assert.strictEqual(yield* Queue.take(protocol.disconnects), client)
      }).pipe(Effect.scoped)
  )
})
