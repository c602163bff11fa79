/** SPEC §9, §21: each call in a frame is authorized, rejected and answered separately. */
import { assert, describe, expect, it } from "@effect/vitest"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import * as Layer from "effect/Layer"
import * as Logger from "effect/Logger"
import * as SocketServer from "effect/socket/SocketServer"
import * as Tracer from "effect/Tracer"
import type { Grant, Role } from "../../../../src/domain/membership/grants/Access.ts"
import type { SessionId } from "../../../../src/domain/replication/log/Request.ts"
import * as NodeKey from "../../../../src/domain/replication/peer/NodeKey.ts"
import * as ClientTransport from "../../../../src/layers/client/ClientTransport.ts"
import * as KvStoreClient from "../../../../src/layers/client/KvStoreClient.ts"
import * as SealogClient from "../../../../src/layers/client/SealogClient.ts"
import * as NodeFront from "../../../../src/layers/server/forwarding/NodeFront.ts"
import * as RpcServerSocket from "../../../../src/layers/server/rpc/ServerSocket.ts"
import { MemoryDisk } from "../../../../src/layers/storage/MemoryDisk.ts"
import { ClusterKey } from "../../../../src/services/encryption/ClusterKey.ts"
import { AccessAdmin } from "../../../../src/services/membership/AccessAdmin.ts"
import { KvStore } from "../../../../src/services/store/KvStore.ts"
import { start } from "../../../support/Fibers.ts"
import { memoryNode } from "../../../support/MemoryNode.ts"
import { ready } from "../../../support/NodeCalls.ts"
import { servedNodeAt } from "../../../support/ServedNode.ts"

const bytes = (text: string) => Buffer.from(text)
const keyOf = (seed: number) => NodeKey.ofSeed(Buffer.alloc(32, seed))

const cluster = keyOf(9)

/** A node that serves the clients to which the test grants access. */
const served = Effect.gen(function* () {
  const lines: Array<string> = []
  const logger = Logger.map(Logger.formatJson, (line) => void lines.push(line))
  const node = yield* Layer.build(memoryNode({ disk: new MemoryDisk(), loggers: [logger] }))
  yield* Effect.provideContext(ready, node)
  const access = new Map<string, Grant>()
  const server = RpcServerSocket.layer({ host: "127.0.0.1", port: 0 }).pipe(
    Layer.provide(NodeFront.layer),
    Layer.provide([
      Layer.mock(AccessAdmin, {
        current: () => access,
        isClosed: () => false,
        fileOf: () => "current",
        saw: () => {},
        usersOf: () => [],
        unrecorded: () => [],
        fingerprint: () => undefined,
        recorded: () => {},
        confirmed: Effect.void
      }),
      Layer.succeed(ClusterKey, {
        current: () => cluster,
        all: () => [cluster],
        keyIdOf: () => undefined
      })
    ])
  )
  const { address } = Context.get(
    yield* Effect.provideContext(Layer.build(server), node),
    SocketServer.SocketServer
  )
  assert(address._tag === "InetAddressV4")
  const endpoints = [{ host: "127.0.0.1", port: address.port }]
  return {
    lines,
    store: Context.get(node, KvStore),
    revoke: (name: string) => access.delete(name),
    client: Effect.fnUntraced(function* (name: string, role: Role, prefix: string, seed: number) {
      const key = keyOf(seed)
      access.set(name, { name, role, prefix: bytes(prefix), pin: NodeKey.pinOf(key) })
      const fingerprint = NodeKey.pinOf(cluster)
      const way = ClientTransport.layer({
        ...{ endpoints, credentials: { key, fingerprint }, deadlineMillis: 1_000 }
      })
      return Context.get(yield* Layer.build(Layer.provide(KvStoreClient.layer, way)), KvStore)
    })
  }
})

/** Sends the calls in one turn, and so in one frame. Returns each rejection's tag, or `done`. */
const outcomes = (calls: ReadonlyArray<Effect.Effect<unknown, { readonly _tag: string }>>) =>
  Effect.forEach(
    calls,
    (call) => Effect.match(call, { onSuccess: () => "done", onFailure: ({ _tag }) => _tag }),
    { concurrency: "unbounded" }
  )

describe("a request that combines several transactions with gets", () => {
  const txnOf = (at: number) =>
    ({
      _tag: "Txn",
      compares: [],
      onSuccess: [
        { _tag: "Put", key: bytes("k"), value: bytes(`${at}`) },
        { _tag: "Get", key: bytes("other") }
      ],
      // Only a write that can return a large value waits for memory.
      onFailure: [
        { _tag: "Put", key: bytes("k"), value: new Uint8Array(at % 3 === 0 ? 0 : 70_000) }
      ]
    }) as const

  it.live("is not overtaken while it waits for memory, by traced or untraced puts of any key", () =>
    Effect.gen(function* () {
      const writtenAnswerBytesMax = { connection: 4 * 2 ** 20, node: 4 * 2 ** 20 }
      const { address } = yield* servedNodeAt({ settings: { writtenAnswerBytesMax } })
      const store = Context.get(
        yield* Layer.build(SealogClient.layer({ endpoints: [address] })),
        KvStore
      )
      // The first response carries the node's protocol.
      yield* store.put(bytes("k"), bytes("first"))
      const span = Tracer.externalSpan({ traceId: "a".repeat(32), spanId: "b".repeat(16) })
      const fibers = []
      for (let at = 0; at < 200; at++) {
        const call: Effect.Effect<{ revision: number }, unknown> =
          at % 10 < 5 ? store.txn(txnOf(at)) : store.put(bytes(`${at % 2}`), bytes("v"))
        fibers.push(yield* start(at % 7 === 0 ? Effect.withParentSpan(call, span) : call))
        if (at % 3 === 0) yield* Effect.yieldNow
      }
      const results = yield* Fiber.joinAll(fibers)
      expect(results.map(({ revision }) => revision)).toEqual(fibers.map((_, at) => at + 2))
    })
  )

  it.live("keeps the order of writes to one key while it waits for memory", () =>
    Effect.gen(function* () {
      const writtenAnswerBytesMax = { connection: 4 * 2 ** 20, node: 4 * 2 ** 20 }
      const { address } = yield* servedNodeAt({ settings: { writtenAnswerBytesMax } })
      const store = Context.get(
        yield* Layer.build(SealogClient.layer({ endpoints: [address] })),
        KvStore
      )
      const calls = Array.from(
        { length: 200 },
        (_, at): Effect.Effect<{ revision: number }, unknown> =>
          at % 50 === 49 ? store.put(bytes("k"), bytes(`${at}`)) : store.txn(txnOf(at))
      )
      const results = yield* Effect.all(calls, { concurrency: "unbounded" })
      expect(results.map(({ revision }) => revision)).toEqual(calls.map((_, at) => at + 1))
    })
  )
})

describe("key-value calls that a client combines in one request", () => {
  it.live(
    "are refused individually if their key is outside the client's permitted prefix, while the other calls succeed",
    () =>
      Effect.gen(function* () {
        const { client, lines, store } = yield* served
        yield* store.put(bytes("b/secret"), bytes("1"))
        const app = yield* client("app", "write", "a/", 1)
        const txn = (compared: string, written: string) =>
          app.txn({
            compares: [{ _tag: "Exists", key: bytes(compared), exists: true }],
            onSuccess: [],
            onFailure: [{ _tag: "Put", key: bytes(written), value: bytes("1") }]
          })
        const done = yield* outcomes([
          app.put(bytes("a/1"), bytes("1")),
          app.put(bytes("b/1"), bytes("1")),
          app.delete(bytes("b/secret")),
          txn("a/none", "a/2"),
          txn("b/secret", "a/3"),
          txn("a/none", "b/3"),
          app.put(bytes("a/4"), bytes("1"))
        ])
        const refused = "AccessDenied"
        expect(done).toEqual(["done", refused, refused, "done", refused, refused, "done"])
        const read = yield* outcomes(
          ["a/1", "b/secret", "a/none", "b/none"].map((key) => app.get(bytes(key)))
        )
        expect(read).toEqual(["done", refused, "done", refused])
        const page = yield* store.range({ span: { _tag: "Prefix", prefix: bytes("") }, limit: 10 })
        expect(page.entries.map(({ key }) => String(key))).toEqual([
          "a/1",
          "a/2",
          "a/4",
          "b/secret"
        ])
        const denied = lines.filter((line) => line.includes("RequestDenied"))
        expect(denied[0]).toMatch(/KvPut.*app|app.*KvPut/)
      })
  )

  it.live(
    "may be transactions with gets, each of which returns its own values and cannot read outside the client's permitted prefix",
    () =>
      Effect.gen(function* () {
        const { client, store } = yield* served
        const valueOf = (at: number) => Buffer.alloc(2 ** 20, at)
        for (const at of [0, 1, 2]) yield* store.put(bytes(`a/large${at}`), valueOf(at))
        yield* store.put(bytes("b/secret"), bytes("1"))
        const app = yield* client("app", "write", "a/", 1)
        yield* app.put(bytes("a/first"), bytes("1"))
        const txn = (at: number, read: string) =>
          app.txn({
            compares: [],
            onSuccess: [
              { _tag: "Put", key: bytes(`a/${at}`), value: bytes("1") },
              { _tag: "Get", key: bytes(read) }
            ],
            onFailure: []
          })
        // Transactions share frames only after some small results.
        yield* outcomes(Array.from({ length: 16 }, () => txn(0, "a/none")))
        const done = yield* outcomes([txn(0, "a/none"), txn(1, "b/secret"), txn(2, "a/first")])
        expect(done).toEqual(["done", "AccessDenied", "done"])
        expect(yield* store.get(bytes("a/1"))).toBeUndefined()
        const all = yield* Effect.forEach(
          Array.from({ length: 12 }, (_, at) => at),
          (at) => txn(at, `a/large${at % 3}`),
          { concurrency: "unbounded" }
        )
        for (const [at, { results }] of all.entries()) {
          assert(results[1]?._tag === "Found" && valueOf(at % 3).equals(results[1].found.value))
        }
      })
  )

  it.live("each require the same access role as if they were sent alone", () =>
    Effect.gen(function* () {
      const { client } = yield* served
      const reader = yield* client("reader", "read", "", 1)
      const [got] = yield* outcomes([reader.get(bytes("k"))])
      const refusal = yield* Effect.flip(reader.put(bytes("k"), bytes("1")))
      expect([got, refusal]).toMatchObject(["done", { _tag: "AccessDenied", missing: "write" }])
    })
  )

  it.live("are refused once their client has lost its access", () =>
    Effect.gen(function* () {
      const { client, revoke } = yield* served
      const app = yield* client("app", "write", "", 1)
      yield* client("other", "write", "", 2)
      yield* app.put(bytes("k"), bytes("1"))
      revoke("app")
      const calls = [app.put(bytes("k"), bytes("2")), app.get(bytes("k"))]
      expect(yield* outcomes(calls)).toEqual(["AccessDenied", "AccessDenied"])
    })
  )

  it.live("use their own client's session, even if another client uses the same id", () =>
    Effect.gen(function* () {
      const { client } = yield* served
      const sessionId = "ab".repeat(16) as SessionId
      const clients = [yield* client("a", "write", "", 1), yield* client("b", "write", "", 2)]
      const session = { sessionId, sequence: 1 }
      const revisions = yield* Effect.forEach(clients, (each, at) =>
        Effect.andThen(
          each.openSession(sessionId),
          Effect.map(each.put(bytes(`k${at}`), bytes("1"), { session }), (done) => done.revision)
        )
      )
      expect(revisions[0]).not.toBe(revisions[1])
      const again = yield* clients[0]!.put(bytes("k0"), bytes("1"), { session })
      expect(again.revision).toBe(revisions[0])
    })
  )

  it.live("fail if they reuse the sequence number of a different write", () =>
    Effect.gen(function* () {
      const { client } = yield* served
      const app = yield* client("app", "write", "", 1)
      const sessionId = "ab".repeat(16) as SessionId
      yield* app.openSession(sessionId)
      const session = { sessionId, sequence: 1 }
      yield* app.put(bytes("k"), bytes("1"), { session })
      const failure = yield* Effect.flip(app.delete(bytes("k"), { session }))
      expect(failure).toMatchObject({ _tag: "LeaderLost" })
      expect(failure.message).toContain(
        "the session already used this sequence number for a different write"
      )
    })
  )

  it.live("return no value if their client loses its access during the read", () =>
    Effect.gen(function* () {
      const { client, revoke, store } = yield* served
      const app = yield* client("app", "read", "", 1)
      const { getAll } = store.together!
      const revokeFirst: typeof getAll = (keys, options) => {
        revoke("app")
        return getAll(keys, options)
      }
      Object.assign(store.together!, { getAll: revokeFirst })
      expect(yield* outcomes([app.get(bytes("k"))])).toEqual(["AccessDenied"])
    })
  )
})
