/** The KV store in process and over a socket, in front of a node on a memory disk. */
import { assert, describe, it } from "@effect/vitest"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import * as Layer from "effect/Layer"
import * as SocketServer from "effect/socket/SocketServer"
import * as PlainClient from "../../../scripts/processes/PlainClient.ts"
import type { Revision } from "../../../src/domain/Ids.ts"
import * as Span from "../../../src/domain/store/kv/Span.ts"
import * as NodeFront from "../../../src/layers/server/forwarding/NodeFront.ts"
import * as RpcServerSocket from "../../../src/layers/server/rpc/ServerSocket.ts"
import { MemoryDisk } from "../../../src/layers/storage/MemoryDisk.ts"
import { KvStore } from "../../../src/services/store/KvStore.ts"
import { describeKvStore } from "../../contracts/KvStore.ts"
import { memoryNode } from "../../support/MemoryNode.ts"
import { enableStorage, entriesOf, get, put, ready, text } from "../../support/NodeCalls.ts"

const freshNode = Effect.suspend(() => Layer.build(memoryNode({ disk: new MemoryDisk() }))).pipe(
  Effect.tap((node) => Effect.provideContext(ready, node))
)

const freshNodeSealing = Effect.tap(freshNode, (node) => Effect.provideContext(enableStorage, node))

describeKvStore(
  "an unencrypted KvStore in process",
  Effect.map(freshNode, (node) => Context.get(node, KvStore))
)

describeKvStore(
  "an encrypted KvStore over a socket",
  Effect.gen(function* () {
    const node = yield* freshNodeSealing
    const server = Layer.provide(
      RpcServerSocket.layer({ host: "127.0.0.1", port: 0 }),
      NodeFront.layer
    )
    const served = yield* Effect.provideContext(Layer.build(server), node)
    const { address } = Context.get(served, SocketServer.SocketServer)
    assert(address._tag === "InetAddressV4")
    return yield* PlainClient.connect({ host: "127.0.0.1", port: address.port })
  })
)

describe("KvStore (SPEC §7)", () => {
  it.effect("writes no log entry for a range read or a read-only transaction", () =>
    Effect.gen(function* () {
      yield* ready
      yield* put("a", "1")
      const store = yield* KvStore
      const before = (yield* entriesOf).length
      const read = { _tag: "Get", key: text("a") } as const
      const done = yield* store.txn({ compares: [], onSuccess: [read], onFailure: [read] })
      assert.strictEqual(done.results[0]?._tag, "Found")
      yield* store.range({ span: { _tag: "Prefix", prefix: text("") }, limit: 1 })
      assert.lengthOf(yield* entriesOf, before)
      const write = { _tag: "Delete", key: text("a") } as const
      yield* store.txn({ compares: [], onSuccess: [read], onFailure: [write] })
      assert.lengthOf(yield* entriesOf, before + 1)
    }).pipe(Effect.provide(memoryNode({ disk: new MemoryDisk() })))
  )

  it.effect(
    "reaches the same value and revision when it replays transactions after a crash",
    () => {
      const disk = new MemoryDisk()
      const node = memoryNode({ disk })
      return Effect.gen(function* () {
        yield* Effect.gen(function* () {
          yield* ready
          yield* enableStorage
          const store = yield* KvStore
          for (const value of ["1", "2"]) {
            const onSuccess = ["a", "b"].map(
              (key) => ({ _tag: "Put", key: text(key), value: text(value) }) as const
            )
            yield* store.txn({ compares: [], onSuccess, onFailure: [] })
          }
        }).pipe(Effect.provide(node))
        disk.crash({ keptCommits: 0 })
        yield* Effect.gen(function* () {
          yield* ready
          assert.strictEqual(yield* get("b"), "2")
          assert.deepStrictEqual(yield* put("c", "3"), { revision: 3 })
        }).pipe(Effect.provide(memoryNode({ disk })))
      })
    }
  )

  it.effect(
    "delays a range read and a read-only transaction after a crash until all acknowledged writes are replayed",
    () => {
      const disk = new MemoryDisk()
      return Effect.gen(function* () {
        yield* Effect.andThen(ready, put("a", "1")).pipe(Effect.provide(memoryNode({ disk })))
        disk.crash({ keptCommits: 0 })
        yield* Effect.gen(function* () {
          const { range, txn } = yield* KvStore
          const all = { span: Span.all, limit: 1 }
          const get = { _tag: "Get", key: text("a") } as const
          const [page, done] = yield* Effect.all([
            Effect.forkChild(patiently(range(all)), { startImmediately: true }),
            Effect.forkChild(patiently(txn({ compares: [], onSuccess: [get], onFailure: [] })), {
              startImmediately: true
            })
          ])
          const seen = 1 as Revision
          const second = yield* Effect.forkChild(patiently(range({ ...all, atLeast: seen })), {
            startImmediately: true
          })
          for (const old of [{ stale: true }, { atLeast: 0 as Revision }]) {
            const before = yield* range({ ...all, ...old })
            assert.lengthOf(before.entries, 0, "nothing is replayed yet")
          }
          assert.lengthOf((yield* Fiber.join(page)).entries, 1)
          assert.lengthOf((yield* Fiber.join(second)).entries, 1)
          assert.strictEqual((yield* Fiber.join(done)).results[0]?._tag, "Found")
        }).pipe(Effect.provide(memoryNode({ disk })))
      })
    }
  )
})

/** There is no leader for a moment after a start. */
const patiently = <A, E>(read: Effect.Effect<A, E>) =>
  Effect.retry(
    Effect.tapError(read, () => Effect.yieldNow),
    { times: 1_000 }
  )
