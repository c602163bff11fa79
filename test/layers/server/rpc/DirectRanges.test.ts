/** SPEC §9: a range on the direct path has the result, limits and failures that it has through RPC. */
import { expect, it, vi } from "@effect/vitest"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Latch from "effect/Latch"
import * as Layer from "effect/Layer"
import * as Result from "effect/Result"
import * as RpcClient from "effect/rpc/RpcClient"
import * as Schema from "effect/Schema"
import * as Stream from "effect/Stream"
import { Kv, KvStore, KvValues, SealogClient } from "../../../../src/client.ts"
import * as Limits from "../../../../src/domain/Limits.ts"
import * as DirectMessage from "../../../../src/domain/server/api/DirectMessage.ts"
import type { PayloadOf } from "../../../../src/domain/server/api/Operations.ts"
import type * as RangeFrame from "../../../../src/domain/server/api/RangeFrame.ts"
import * as Span from "../../../../src/domain/store/kv/Span.ts"
import * as OwnResults from "../../../../src/layers/base/calls/OwnResults.ts"
import * as Dial from "../../../../src/layers/base/socket/Dial.ts"
import * as Connection from "../../../../src/layers/base/wire/Connection.ts"
import { DirectClient } from "../../../../src/layers/base/wire/DirectClient.ts"
import * as RpcClientSocket from "../../../../src/layers/client/RpcClientSocket.ts"
import * as WholePrefix from "../../../../src/layers/library/values/WholePrefix.ts"
import * as KvExport from "../../../../src/layers/procedures/KvExport.ts"
import * as NodeFront from "../../../../src/layers/server/forwarding/NodeFront.ts"
import * as DirectServer from "../../../../src/layers/server/rpc/DirectServer.ts"
import * as Handlers from "../../../../src/layers/server/rpc/Handlers.ts"
import * as ResponseBudget from "../../../../src/layers/server/rpc/ResponseBudget.ts"
import { Telemetry } from "../../../../src/services/base/Telemetry.ts"
import { encrypted, flip } from "../../../support/FlippedRows.ts"
import { inTime } from "../../../support/FrontedCluster.ts"
import { enableStorage, put, text } from "../../../support/NodeCalls.ts"
import { servedNode } from "../../../support/ServedNode.ts"
import * as Sockets from "../../../support/Sockets.ts"
import * as UnreadingClient from "../../../support/UnreadingClient.ts"

const all = { span: Span.all, limit: 100, stale: false }
const valuesOf = ({ entries }: RangeFrame.Page) =>
  entries.map(({ value }) => `${Buffer.from(value)}`)

/** An encrypted node, and a connection that knows its protocol. */
const setUp = Effect.gen(function* () {
  const served = yield* servedNode
  const writes = [enableStorage, put("a", "1"), put("b", "2".repeat(100))] as const
  yield* Effect.all([...writes, Kv.put("c", "3".repeat(100_000), { ttl: "1 hour" })]).pipe(
    Effect.provideContext(served.node)
  )
  const connection = yield* Connection.open("node", Dial.withoutTls(served.endpoint))
  yield* connection.answers
  const range = (query: PayloadOf<"KvRange">) =>
    connection.ask((rpc): Effect.Effect<RangeFrame.Page, { _tag: string }> => rpc.KvRange(query))
  return { ...served, range, store: Context.get(served.node, KvStore) }
})

it.live("both paths return the same pages and the same refusals", () =>
  Effect.gen(function* () {
    const { range } = yield* setUp
    const textOf = (page: object) =>
      JSON.parse(
        JSON.stringify(
          page,
          (_, field) => field?.data ?? (field instanceof Uint8Array ? [...field] : field)
        )
      )
    for (const options of [
      { span: Span.empty },
      { limit: 2, withExpiry: true },
      { limit: 1, reverse: true, withExpiry: true },
      { limit: 1, continuation: text("a"), stale: true },
      { keysOnly: true, viewId: "view" }
    ]) {
      const { isOwn, ...direct } = yield* range({ ...all, ...options })
      const plain = yield* RpcClient.withHeaders(range({ ...all, ...options }), { path: "rpc" })
      expect([isOwn, plain.isOwn]).toEqual([true, undefined])
      expect(textOf(direct)).toEqual(textOf(plain))
    }
    const refusals = [{ limit: 0 }, { continuation: new Uint8Array(Limits.keyBytesMax + 1) }]
    expect(
      yield* Effect.forEach(refusals, (each) => Effect.flip(range({ ...all, ...each })))
    ).toMatchObject([{ _tag: "RangeLimitOutOfRange" }, { _tag: "KeyTooLarge" }])
  })
)

it.live("entries, views, exports and settings send every range directly, even the first", () =>
  Effect.gen(function* () {
    const { address, endpoint } = yield* setUp
    const { over } = DirectClient.prototype
    const KvRange = () => Effect.die("a range has used RPC")
    const spy = vi.spyOn(DirectClient.prototype, "over")
    yield* Effect.addFinalizer(() => Effect.sync(() => spy.mockRestore()))
    spy.mockImplementation(function (this: DirectClient, rpc) {
      return over.call(this, { ...rpc, KvRange })
    })
    yield* Effect.gen(function* () {
      expect(yield* Stream.runCollect(Kv.entries(""))).toHaveLength(3)
      const view = yield* KvValues.make({ prefix: "a", value: Schema.Int })
      expect(yield* Stream.runCollect(view.list)).toHaveLength(1)
    }).pipe(Effect.provide(SealogClient.layer({ endpoints: [address] })))
    const { range } = yield* RpcClientSocket.connect(endpoint)
    expect(yield* WholePrefix.read({ range } as never, text(""))).toHaveLength(3)
    expect(yield* KvExport.toWriter({ range }, "nowhere", () => Effect.void)).toMatchObject({
      count: 3
    })
  })
)

it.live("a client that changes a returned value changes no other value, and no later read", () =>
  Effect.gen(function* () {
    const { address, node } = yield* setUp
    const scribble = Effect.gen(function* () {
      const { range } = yield* KvStore
      const pages = yield* Effect.all([range(all), range(all), range(all)], { concurrency: 3 })
      const expected = valuesOf(pages[0])
      for (const page of pages) {
        for (const [at, { key, value }] of page.entries.entries()) {
          expect(valuesOf(page).slice(at)).toEqual(expected.slice(at))
          for (const bytes of [key, value]) bytes.fill(0)
        }
      }
      expect(valuesOf(yield* range(all))).toEqual(["1", "2".repeat(100), "3".repeat(100_000)])
    })
    yield* Effect.provide(scribble, SealogClient.layer({ endpoints: [address] }))
    yield* Effect.provide(scribble, OwnResults.ofNode(Layer.succeedContext(node)))
  })
)

it.live("clients that do not read hold only their own memory for pages, until they leave", () =>
  Effect.gen(function* () {
    const { endpoint, node, range, store } = yield* setUp
    const { depths } = Context.get(node, Telemetry)
    for (const key of "xyz") yield* store.put(text(key), new Uint8Array(Limits.valueBytesMax))
    const others = yield* Effect.replicateEffect(UnreadingClient.connecting(endpoint), 3)
    for (const { socket } of others) {
      for (let id = 1; id <= 100; id++)
        socket.write(DirectMessage.encode({ _tag: "Range", id, query: all }))
    }
    // Each has two pages waiting, and no room for a third.
    yield* Sockets.until(() => depths.answerBytes() >= 3 * 6 * Limits.mebibyte)
    for (const page of yield* Effect.replicateEffect(range(all), 10, { concurrency: 10 }))
      expect(page.entries).toHaveLength(6)
    expect(depths.answerBytes()).toBeLessThanOrEqual(4 * 8 * Limits.mebibyte)
    for (const { kill } of others) kill()
    yield* Sockets.until(() => depths.answerBytes() === 0)
  })
)

const unsent: ReadonlyArray<DirectMessage.Request> = [
  { _tag: "Range", id: 1, query: all },
  { _tag: "Gets", id: 1, keys: [text("b"), text("c")], stale: false }
]

it.live.each(unsent)(
  "a cancellation frees no memory while the response still waits for a slow reader: $_tag",
  (request) =>
    Effect.gen(function* () {
      const { node } = yield* setUp
      const { depths } = Context.get(node, Telemetry)
      const isQueued = yield* Latch.make(false)
      const write = () => Effect.andThen(isQueued.open, Effect.never)
      const serving = Effect.gen(function* () {
        const handlers = yield* Handlers.buildInProcess("client")
        const context = Context.merge(yield* Effect.context(), handlers)
        const open = yield* Effect.provideContext(DirectServer.make, context)
        const { close, receiverWith } = open(write, () => false)
        const receive = receiverWith(context)
        receive(request)
        yield* isQueued.await
        receive({ _tag: "Cancellation", id: request.id })
        expect(depths.answerBytes()).toBeGreaterThan(100_000)
        yield* close
        expect(depths.answerBytes()).toBe(0)
      })
      yield* Effect.flatMap(ResponseBudget.make, (withRoom) => withRoom(serving)).pipe(
        Effect.provide(Layer.merge(ResponseBudget.layer, NodeFront.layer)),
        Effect.provideContext(node)
      )
    })
)

/** Three members, and a client with the direct path to a follower. */
const atFollower = Effect.gen(function* () {
  const fronted = yield* encrypted(12)
  const [name] = fronted.followers
  const connect = Effect.gen(function* () {
    const handlers = yield* Handlers.buildInProcess("client")
    const context = Context.merge(yield* Effect.context(), handlers)
    const deliver = (bytes: Uint8Array, receive: DirectClient["receive"]) =>
      receive(
        Result.getOrThrow(DirectMessage.decode(new DirectMessage.Splitter().split(bytes)[0]!.bytes))
      )
    const client: DirectClient = new DirectClient((bytes) => deliver(bytes, receive))
    const open = yield* Effect.provideContext(DirectServer.make, context)
    const write = (bytes: Uint8Array) => Effect.sync(() => void deliver(bytes, client.receive))
    const receive = open(write, () => false).receiverWith(context)
    const rpc = yield* Handlers.clientOver(handlers)
    yield* client.probe(rpc)
    return client.over({ ...rpc, KvRange: () => Effect.die("a range has used RPC") })
  })
  const rpc = yield* fronted.cluster.on(name, fronted.at(name, connect))
  const list = (stale = false) => inTime(Effect.map(rpc.KvRange({ ...all, stale }), valuesOf))
  return { ...fronted, list, name }
})

it.effect(
  "a follower lists the latest write, and without a leader only stale ranges get its cached rows",
  () =>
    Effect.gen(function* () {
      const { at, cluster, leader, list, name } = yield* atFollower
      expect(yield* list()).toEqual(["A", "B", "C"])
      const id = cluster.memberId(name)
      cluster.network.fate = ({ from, to }) => (from === id || to === id ? [] : [0])
      yield* inTime(at(leader, put("b", "new")))
      expect(yield* list(true)).toEqual(["A", "B", "C"])
      expect(yield* Effect.flip(list())).toMatchObject({ _tag: "NotLeader" })
      cluster.network.fate = () => [0]
      expect(yield* list()).toEqual(["A", "new", "C"])
    })
)

it.effect(
  "another member replaces a damaged page, and without one the client gets `ValueCorrupted`",
  () =>
    Effect.gen(function* () {
      const { cluster, list, name } = yield* atFollower
      yield* inTime(cluster.on(name, flip("kv", "b")))
      expect(yield* list()).toEqual(["A", "B", "C"])
      for (const other of cluster.openNames)
        if (other !== name) yield* inTime(cluster.on(other, flip("kv", "b")))
      expect(yield* Effect.flip(list())).toMatchObject({ _tag: "ValueCorrupted" })
    })
)
