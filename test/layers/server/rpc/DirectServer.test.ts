/** SPEC §9: a frame on the direct path has the limits, the failures and the end that it has through RPC. */
import { assert, describe, expect, it } from "@effect/vitest"
import * as Context from "effect/Context"
import * as Deferred from "effect/Deferred"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Fiber from "effect/Fiber"
import * as Layer from "effect/Layer"
import * as Scope from "effect/Scope"
import * as SocketServer from "effect/socket/SocketServer"
import * as Tracer from "effect/Tracer"
import type { Endpoint } from "../../../../src/domain/Endpoint.ts"
import type { MemberId } from "../../../../src/domain/Ids.ts"
import * as Limits from "../../../../src/domain/Limits.ts"
import { NotLeader } from "../../../../src/domain/replication/engine/Errors.ts"
import * as DirectMessage from "../../../../src/domain/server/api/DirectMessage.ts"
import * as SocketDial from "../../../../src/layers/base/socket/Dial.ts"
import * as RpcConnection from "../../../../src/layers/base/wire/Connection.ts"
import * as NodeConfigLive from "../../../../src/layers/node/NodeConfigLive.ts"
import * as NodeFront from "../../../../src/layers/server/forwarding/NodeFront.ts"
import * as RpcServerSocket from "../../../../src/layers/server/rpc/ServerSocket.ts"
import { Telemetry } from "../../../../src/services/base/Telemetry.ts"
import type { Together } from "../../../../src/services/store/KvStore.ts"
import * as DirectFrames from "../../../support/DirectFrames.ts"
import * as Fibers from "../../../support/Fibers.ts"
import * as Stub from "../../../support/ProcessStubServices.ts"
import { servedNode, servedNodeAt } from "../../../support/ServedNode.ts"
import * as Sockets from "../../../support/Sockets.ts"
import * as StubNode from "../../../support/StubNode.ts"
import * as UnreadingClient from "../../../support/UnreadingClient.ts"

const { outcomesOf, putOf } = DirectFrames

const connect = (to: Endpoint) => RpcConnection.open("node", SocketDial.withoutTls(to))
const direct = (to: Endpoint) => Effect.flatMap(connect(to), DirectFrames.on)

const scriptOf = (writeAll: Together["writeAll"]): Stub.Script => ({
  beforeWrite: Effect.void,
  together: { ...Stub.framesAccepted, writeAll }
})

/** A node whose writes wait for `gate`, and which serves two calls at a time. */
const gated = Effect.gen(function* () {
  const gate = yield* Deferred.make<void>()
  const counts = { started: 0, withdrawn: 0 }
  const script = scriptOf((writes) => {
    counts.started += 1
    return Deferred.await(gate).pipe(
      Effect.onInterrupt(() => Effect.sync(() => (counts.withdrawn += 1))),
      Effect.andThen(Stub.framesAccepted.writeAll(writes))
    )
  })
  const context = yield* Layer.build(
    RpcServerSocket.layer({ host: "127.0.0.1", port: 0 }).pipe(
      Layer.provide(NodeConfigLive.layer({ clientRequestsMax: 2 })),
      Layer.provide(NodeFront.layer),
      Layer.provide(Stub.layer({ script, proposalTimeoutMillis: 60_000 }))
    )
  )
  const { address } = Context.get(context, SocketServer.SocketServer)
  assert(address._tag === "InetAddressV4")
  const to = { host: "127.0.0.1", port: address.port }
  return { counts, to, open: Deferred.succeed(gate, undefined) }
})

describe("a frame (a group of puts or gets) that is sent directly, without RPC", () => {
  it.live("counts against the node's limit on pending requests until it is answered", () =>
    Effect.gen(function* () {
      const { counts, open, to } = yield* gated
      const { write } = yield* direct(to)
      const first = yield* Fibers.start(write(putOf("a"), putOf("b")))
      yield* Sockets.until(() => counts.started === 1)
      expect(yield* Effect.flip(write(putOf("c")))).toMatchObject({ _tag: "TooManyProposals" })
      yield* open
      expect(outcomesOf(yield* Fiber.join(first))).toEqual(["done", "done"])
      expect(outcomesOf(yield* write(putOf("c"), putOf("d")))).toEqual(["done", "done"])
    })
  )

  it.live(
    "is cancelled on the node when its caller stops waiting, or when its connection ends",
    () =>
      Effect.gen(function* () {
        const { counts, open, to } = yield* gated
        const proxy = yield* StubNode.proxy(to)
        const { write } = yield* direct(proxy.endpoint)
        const cancelled = yield* Fibers.start(write(putOf("a")))
        const lost = yield* Fibers.start(Effect.flip(write(putOf("b"))))
        yield* Sockets.until(() => counts.started === 2)
        yield* Fiber.interrupt(cancelled)
        yield* Sockets.until(() => counts.withdrawn === 1)
        yield* proxy.cut
        expect(yield* Fiber.join(lost)).toMatchObject({ _tag: "ConnectionLost" })
        expect(yield* Effect.flip(write(putOf("c")))).toMatchObject({ _tag: "ConnectionLost" })
        yield* Sockets.until(() => counts.withdrawn === 2)
        yield* open
        const other = yield* direct(to)
        expect(outcomesOf(yield* other.write(putOf("c"), putOf("d")))).toEqual(["done", "done"])
      })
  )

  it.live(
    "is still answered if the node begins to shut down meanwhile, while a later frame is refused with NodeStopped",
    () =>
      Effect.gen(function* () {
        const scope = yield* Scope.fork(yield* Effect.scope)
        const { counts, open, to } = yield* Scope.provide(gated, scope)
        const { get, write } = yield* direct(to)
        const running = yield* Fibers.start(write(putOf("a")))
        yield* Sockets.until(() => counts.started === 1)
        const stopping = yield* Fibers.start(Scope.close(scope, Exit.void))
        expect(yield* Effect.flip(get("a"))).toMatchObject({
          _tag: "NodeStopped",
          nodeName: "stub"
        })
        yield* open
        expect(outcomesOf(yield* Fiber.join(running))).toEqual(["done"])
        yield* Fiber.join(stopping)
      })
  )

  it.live(
    "fails with RequestDied, and leaves the connection usable, if its handler throws or its results cannot be encoded",
    () =>
      Effect.gen(function* () {
        const script = scriptOf((writes) => {
          if (writes.length === 1) throw new Error("a bug")
          return Effect.succeed(writes.map(() => new Error("not a failure of a call") as never))
        })
        const { get, write } = yield* direct(yield* StubNode.serve(script))
        const thrown = yield* Effect.flip(write(putOf("a")))
        expect(thrown).toMatchObject({ _tag: "RequestDied", cause: "a bug" })
        expect(yield* Effect.flip(write(putOf("a"), putOf("b")))).toMatchObject({
          _tag: "RequestDied"
        })
        expect(outcomesOf(yield* get("a"))).toEqual(["done"])
      })
  )

  it.live(
    "is forwarded from a follower to the leader through RPC, so that it keeps the header that names its recipient",
    () =>
      Effect.gen(function* () {
        const leader = yield* StubNode.serve(scriptOf(Stub.framesAccepted.writeAll))
        const notLeader = scriptOf((writes) =>
          Effect.succeed(writes.map(() => new NotLeader({ leader: 2 })))
        )
        const follower = yield* StubNode.serve({
          ...notLeader,
          ...StubNode.following(() => leader)
        })
        const { write } = yield* direct(follower)
        for (const key of ["a", "b"]) expect(outcomesOf(yield* write(putOf(key)))).toEqual(["done"])
        // Only a frame that keeps its header can be refused for naming another member.
        const connection = yield* connect(leader)
        yield* DirectFrames.on(connection)
        const addressee = { clusterId: Stub.clusterId, memberId: 7 as MemberId }
        const misdirected = connection.ask((rpc) =>
          RpcConnection.marked(addressee, rpc.KvWriteAll({ writes: [putOf("c")] }))
        )
        expect(yield* Effect.flip(misdirected)).toMatchObject({ _tag: "NotLeader" })
      })
  )

  it.live(
    "creates the same tracing span on the server as an RPC request, and records no results in that span",
    () =>
      Effect.gen(function* () {
        const spans: Array<Tracer.NativeSpan> = []
        const tracer = Tracer.make({
          span: (options) => spans[spans.push(new Tracer.NativeSpan(options)) - 1]!
        })
        const to = yield* Effect.withTracer(
          StubNode.serve(scriptOf(Stub.framesAccepted.writeAll)),
          tracer
        )
        yield* (yield* direct(to)).get("a")
        const served = () =>
          spans.flatMap(({ attributes, kind, name, status }) =>
            kind === "server" && status._tag === "Ended"
              ? [{ attributes, name, exit: status.exit }]
              : []
          )
        yield* Sockets.until(() => served().length === 2)
        expect(served()[1]).toEqual(served()[0])
        expect(served()[1]!.exit).toEqual(Exit.void)
      })
  )

  it.live(
    "counts its response against the connection's memory limit, so a client that does not read holds at most 8 MiB",
    () =>
      Effect.gen(function* () {
        const { endpoint, node } = yield* servedNode
        const { depths } = Context.get(node, Telemetry)
        const { get, write } = yield* direct(endpoint)
        yield* write(putOf("k", new Uint8Array(Limits.valueBytesMax)))
        const other = yield* UnreadingClient.connecting(endpoint)
        for (let id = 1; id <= 200; id++) {
          const keys = [Buffer.from("k")]
          other.socket.write(DirectMessage.encode({ _tag: "Gets", id, keys, stale: true }))
        }
        yield* Sockets.until(() => depths.answerBytes() === 8 * Limits.mebibyte)
        expect(outcomesOf(yield* get("k"))).toEqual(["done"])
        assert.isAtMost(depths.answerBytes(), 8 * Limits.mebibyte)
        other.kill()
        yield* Sockets.until(() => depths.answerBytes() === 0)
      })
  )

  it.live("stays unread while many refusals wait for a client that does not read", () =>
    Effect.gen(function* () {
      const settings = { clientRequestsMax: 64, clientStallMillis: 1_000 }
      const { endpoint, node } = yield* servedNodeAt({ settings })
      const { counters, depths } = Context.get(node, Telemetry)
      const { get, write } = yield* direct(endpoint)
      yield* write(putOf("k", new Uint8Array(Limits.valueBytesMax)))
      const { socket } = yield* UnreadingClient.connecting(endpoint)
      let id = 0
      const send = (key: string, count: number) => {
        const keys = [Buffer.from(key)]
        for (let at = 0; at < count; at++)
          socket.write(DirectMessage.encode({ _tag: "Gets", id: ++id, keys, stale: true }))
      }
      send("k", 64)
      yield* Sockets.until(() => depths.answerBytes() === 8 * Limits.mebibyte)
      // The large responses must fill the socket first, or the refusals would fit into it.
      yield* Sockets.turns(200)
      send("k".repeat(Limits.keyBytesMax), 4_000)
      // A node that reads this empty message ends the connection for it, and not for the stall.
      socket.write(Buffer.of(0, 0))
      yield* Sockets.until(() => depths.answerBytes() === 0)
      expect(counters.clientHangUps.stalled).toBe(1)
      expect(outcomesOf(yield* get("k"))).toEqual(["done"])
    })
  )
})

describe("a connection that breaks the protocol of direct (non-RPC) messages", () => {
  const write = DirectMessage.encode({ _tag: "Writes", id: 1, writes: [putOf("a")] })
  it.live.each([
    ["a message of an unknown kind", Buffer.of(0, 5, 99, 0, 0, 0, 1)],
    ["an empty message", Buffer.of(0, 0)],
    ["a response instead of a request", DirectMessage.encode({ _tag: "Defect", id: 1, cause: "" })],
    ["a request with the id of a running request", Buffer.concat([write, write])]
  ] as const)("is closed, and its requests are cancelled, after the client sends %s", ([, bytes]) =>
    Effect.gen(function* () {
      const { counts, to } = yield* gated
      const end = yield* Sockets.connecting(to)
      end.socket.write(bytes)
      yield* Sockets.until(() => end.isClosed || end.isEnded)
      yield* Sockets.until(() => counts.withdrawn === counts.started)
      expect(outcomesOf(yield* (yield* direct(to)).get("a"))).toEqual(["done"])
    })
  )

  it.live("by announcing an oversized message does not get its next write executed", () =>
    Effect.gen(function* () {
      const { counts, to } = yield* gated
      const { socket } = yield* Sockets.connecting(to)
      socket.write(Buffer.concat([Buffer.of(0, 0xff, 0xff, 0xff, 0x7f), write]))
      yield* Sockets.until(() => socket.bytesRead > 0)
      expect(counts.started).toBe(0)
    })
  )
})
