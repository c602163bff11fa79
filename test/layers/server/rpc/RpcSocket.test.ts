/** Server and client over a real socket, in front of services that a test controls. */
import * as net from "node:net"
import { assert, describe, it } from "@effect/vitest"
import * as Context from "effect/Context"
import * as Deferred from "effect/Deferred"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Fiber from "effect/Fiber"
import * as Layer from "effect/Layer"
import * as Scope from "effect/Scope"
import * as SocketServer from "effect/socket/SocketServer"
import * as PlainClient from "../../../../scripts/processes/PlainClient.ts"
import { CutoverInFlight } from "../../../../src/domain/encryption/Errors.ts"
import * as Limits from "../../../../src/domain/Limits.ts"
import { NodeStopped } from "../../../../src/domain/replication/engine/Errors.ts"
import {
  ConnectionLost,
  EndpointUnreachable,
  ListenFailure,
  ListenRefused,
  RequestDied
} from "../../../../src/domain/server/api/Errors.ts"
import * as Kv from "../../../../src/domain/store/kv/Errors.ts"
import * as NodeConfigLive from "../../../../src/layers/node/NodeConfigLive.ts"
import * as NodeFront from "../../../../src/layers/server/forwarding/NodeFront.ts"
import * as RpcServerSocket from "../../../../src/layers/server/rpc/ServerSocket.ts"
import * as Stub from "../../../support/ProcessStubServices.ts"
import { serve } from "../../../support/StubServer.ts"

const anyPort = { host: "127.0.0.1", port: 0 }
const accepting: Stub.Script = { beforeWrite: Effect.void }

describe("the connections of clients", () => {
  it.live(
    "are limited to `clientConnectionsMax`: an extra client is refused until another has disconnected",
    () =>
      Effect.gen(function* () {
        const context = yield* Layer.build(
          RpcServerSocket.layer(anyPort).pipe(
            Layer.provide(NodeConfigLive.layer({ clientConnectionsMax: 2 })),
            Layer.provide(NodeFront.layer),
            Layer.provide(Stub.layer({ script: accepting, proposalTimeoutMillis: 2_000 }))
          )
        )
        const { address } = Context.get(context, SocketServer.SocketServer)
        assert(address._tag === "InetAddressV4")
        const to = { host: "127.0.0.1", port: address.port }
        const client = yield* PlainClient.connect(to)
        yield* client.put("k", "v")
        const connectAndRead = Effect.flatMap(PlainClient.connect(to), (next) => next.get("k"))
        yield* Effect.gen(function* () {
          assert.isDefined(yield* connectAndRead)
          yield* Effect.flip(connectAndRead)
          assert.isDefined(yield* client.get("k"))
        }).pipe(Effect.scoped)
        assert.isDefined(yield* Effect.retry(connectAndRead, { times: 20 }))
      })
  )
})

describe("with an RPC client and server on a real socket", () => {
  it.live("a binary key and value of the maximum sizes can be written, read and deleted", () =>
    Effect.gen(function* () {
      const client = yield* PlainClient.connect(yield* serve(accepting))
      const key = new Uint8Array(Limits.keyBytesMax).fill(0xff)
      const value = new Uint8Array(Limits.valueBytesMax).map((_, index) => index % 251)
      assert.deepStrictEqual(yield* client.put(key, value), { revision: 1 })
      const entry = yield* client.get(key)
      assert.isTrue(Buffer.from(value).equals(entry!.value))
      assert.deepStrictEqual(yield* client.delete(key), { revision: 2, deleted: true })
      assert.isUndefined(yield* client.get(key))
      assert.strictEqual((yield* client.call("AdminStatus")).nodeName, "stub")
      assert.isFalse("writerId" in (yield* client.call("EncryptionStatus")))
    })
  )

  it.live(
    "the client refuses an empty key, an oversized key and an oversized value, and stays usable",
    () =>
      Effect.gen(function* () {
        const client = yield* PlainClient.connect(yield* serve(accepting))
        const key = new Uint8Array(Limits.keyBytesMax + 1)
        const value = new Uint8Array(Limits.valueBytesMax + 1)
        assert.instanceOf(yield* Effect.flip(client.put("", "v")), Kv.KeyEmpty)
        assert.instanceOf(yield* Effect.flip(client.put(key, "v")), Kv.KeyTooLarge)
        assert.instanceOf(yield* Effect.flip(client.get(key)), Kv.KeyTooLarge)
        assert.instanceOf(yield* Effect.flip(client.put("k", value)), Kv.ValueTooLarge)
        assert.deepStrictEqual(yield* client.put("k", "v"), { revision: 1 })
      })
  )

  it.live(
    "a defect in the handler of one call fails only that call, and a concurrent call succeeds",
    () =>
      Effect.gen(function* () {
        const gate = yield* Deferred.make<void>()
        const endpoint = yield* serve({ beforeWrite: Deferred.await(gate) })
        const client = yield* PlainClient.connect(endpoint)
        const writing = yield* Effect.forkChild(client.put("k", "v"), { startImmediately: true })
        assert.instanceOf(yield* Effect.flip(client.call("EnableRaftEnvelope")), RequestDied)
        yield* Deferred.succeed(gate, undefined)
        assert.deepStrictEqual(yield* Fiber.join(writing), { revision: 1 })
      })
  )

  it.live(
    "a write that is refused temporarily during a cutover is retried, so the caller sees no error",
    () =>
      Effect.gen(function* () {
        let refusals = 3
        const beforeWrite = Effect.suspend(() => {
          refusals -= 1
          return refusals < 0 ? Effect.void : Effect.fail(new CutoverInFlight({}))
        })
        const client = yield* PlainClient.connect(yield* serve({ beforeWrite }))
        assert.deepStrictEqual(yield* client.put("k", "v"), { revision: 1 })
      })
  )

  it.live(
    "a write fails with CutoverInFlight if the node keeps refusing it until the time-out",
    () =>
      Effect.gen(function* () {
        const beforeWrite = Effect.fail(new CutoverInFlight({}))
        const client = yield* PlainClient.connect(yield* serve({ beforeWrite }, 100))
        assert.instanceOf(yield* Effect.flip(client.put("k", "v")), CutoverInFlight)
      })
  )

  it.live(
    "a server that shuts down refuses new requests, but finishes and answers the requests in progress",
    () =>
      Effect.gen(function* () {
        const started = yield* Deferred.make<void>()
        const gate = yield* Deferred.make<void>()
        const beforeWrite = Effect.andThen(
          Deferred.succeed(started, undefined),
          Deferred.await(gate)
        )
        const scope = yield* Scope.make()
        const endpoint = yield* Scope.provide(serve({ beforeWrite }), scope)
        const client = yield* PlainClient.connect(endpoint)
        const writing = yield* Effect.forkChild(client.put("k", "v"), { startImmediately: true })
        yield* Deferred.await(started)
        const stopping = yield* Effect.forkChild(Scope.close(scope, Exit.void), {
          startImmediately: true
        })
        assert.instanceOf(yield* Effect.flip(client.get("k")), NodeStopped)
        yield* Deferred.succeed(gate, undefined)
        assert.deepStrictEqual(yield* Fiber.join(writing), { revision: 1 })
        yield* Fiber.join(stopping)
        assert.instanceOf(yield* Effect.flip(client.get("k")), ConnectionLost)
      })
  )

  it.live.each([
    ["beyond its time-out", false, 100],
    ["at all if there is no leader", true, 3_600_000]
  ] as const)(
    "a server that shuts down with a write stuck in progress closes the connection, and does not wait %s",
    ([, isLeaderless, timeoutMillis]) =>
      Effect.gen(function* () {
        const started = yield* Deferred.make<void>()
        const beforeWrite = Effect.andThen(Deferred.succeed(started, undefined), Effect.never)
        const scope = yield* Scope.make()
        const client = yield* PlainClient.connect(
          yield* Scope.provide(serve({ beforeWrite, isLeaderless }, timeoutMillis), scope)
        )
        const writing = yield* Effect.forkChild(Effect.flip(client.put("k", "v")), {
          startImmediately: true
        })
        yield* Deferred.await(started)
        yield* Scope.close(scope, Exit.void)
        assert.instanceOf(yield* Fiber.join(writing), ConnectionLost)
      })
  )

  it.live("connecting fails with EndpointUnreachable if nothing listens on the port", () =>
    Effect.gen(function* () {
      const scope = yield* Scope.make()
      const endpoint = yield* Scope.provide(serve(accepting), scope)
      yield* Scope.close(scope, Exit.void)
      const failure = yield* Effect.flip(PlainClient.connect(endpoint))
      assert.instanceOf(failure, EndpointUnreachable)
      assert.include(failure.message, "ECONNREFUSED")
    })
  )

  it.live(
    "the client reports EndpointUnreachable if the program that listens is not a Sealog node",
    () =>
      Effect.gen(function* () {
        const other = net.createServer((socket) => {
          socket.on("error", () => {})
          socket.once("data", () => socket.end("HTTP/1.1 400 Bad Request\r\n\r\n"))
        })
        yield* Effect.addFinalizer(() => Effect.sync(() => other.close()))
        yield* Effect.callback<void>((resume) => {
          other.listen(0, "127.0.0.1", () => resume(Effect.void))
        })
        const { port } = other.address() as net.AddressInfo
        const connecting = PlainClient.connect({ host: "127.0.0.1", port })
        assert.instanceOf(yield* Effect.flip(connecting), EndpointUnreachable)
      })
  )

  it.live(
    "a server without TLS refuses to listen on a non-loopback address, and fails with ListenFailure if its port is in use",
    () =>
      Effect.gen(function* () {
        const busyEndpoint = yield* serve(accepting)
        const failureAt = (endpoint: typeof anyPort) =>
          Layer.build(RpcServerSocket.layer(endpoint)).pipe(
            Effect.provide(Stub.layer({ script: accepting, proposalTimeoutMillis: 100 })),
            Effect.flip
          )
        assert.instanceOf(yield* failureAt({ host: "0.0.0.0", port: 0 }), ListenRefused)
        assert.instanceOf(yield* failureAt(busyEndpoint), ListenFailure)
      })
  )
})
