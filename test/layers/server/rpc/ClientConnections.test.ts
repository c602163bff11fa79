/** Useless client connections are closed, counted and reported. Uses real sockets. */
import { Socket } from "node:net"
import { assert, describe, it } from "@effect/vitest"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as SocketServer from "effect/socket/SocketServer"
import * as TestClock from "effect/testing/TestClock"
import * as PlainClient from "../../../../scripts/processes/PlainClient.ts"
import type { GroupId, NodeName } from "../../../../src/domain/Ids.ts"
import * as Limits from "../../../../src/domain/Limits.ts"
import * as TelemetryLive from "../../../../src/layers/base/telemetry/TelemetryLive.ts"
import * as NodeConfigLive from "../../../../src/layers/node/NodeConfigLive.ts"
import * as NodeFront from "../../../../src/layers/server/forwarding/NodeFront.ts"
import * as ClientConnections from "../../../../src/layers/server/rpc/ClientConnections.ts"
import * as ClientQuotas from "../../../../src/layers/server/rpc/ClientQuotas.ts"
import * as ResponseBudget from "../../../../src/layers/server/rpc/ResponseBudget.ts"
import * as RpcServerSocket from "../../../../src/layers/server/rpc/ServerSocket.ts"
import { Telemetry } from "../../../../src/services/base/Telemetry.ts"
import type { NodeSettings } from "../../../../src/services/node/NodeConfig.ts"
import * as Stub from "../../../support/ProcessStubServices.ts"
import * as Sockets from "../../../support/Sockets.ts"
import * as UnreadingClient from "../../../support/UnreadingClient.ts"

/** Serves until the scope closes. Also returns the server's counters and events. */
const serve = Effect.fnUntraced(function* (settings: Partial<NodeSettings>) {
  const events: Array<string> = []
  const telemetry = Context.get(
    yield* Layer.build(
      TelemetryLive.layer({ nodeName: "stub" as NodeName, groupId: 0 as GroupId })
    ),
    Telemetry
  )
  const context = yield* Layer.build(
    RpcServerSocket.layer({ host: "127.0.0.1", port: 0 }).pipe(
      Layer.provide(
        Layer.succeed(Telemetry, { ...telemetry, report: ({ _tag }) => void events.push(_tag) })
      ),
      Layer.provide(NodeConfigLive.layer(settings)),
      Layer.provide(NodeFront.layer),
      Layer.provide(
        Stub.layer({ script: { beforeWrite: Effect.void }, proposalTimeoutMillis: 2_000 })
      )
    )
  )
  const { address } = Context.get(context, SocketServer.SocketServer)
  assert(address._tag === "InetAddressV4")
  const { clientHangUps } = telemetry.counters
  return { to: { host: "127.0.0.1", port: address.port }, clientHangUps, events }
})

describe("a client", () => {
  it.live("is disconnected if it sends nothing, or only part of a message", () =>
    Effect.gen(function* () {
      const { clientHangUps, to } = yield* serve({ clientSilenceMillis: 100 })
      const silent = yield* Sockets.connecting(to)
      const cut = yield* Sockets.connecting(to)
      cut.socket.write(Buffer.from([200, 1, 2]))
      yield* Sockets.until(() =>
        [silent, cut].every(({ isClosed, isEnded }) => isClosed || isEnded)
      )
      assert.strictEqual(clientHangUps.silent, 2)
    })
  )

  it.live("is disconnected if it reads no responses, even while it keeps sending", () =>
    Effect.gen(function* () {
      const { clientHangUps, to } = yield* serve({ clientStallMillis: 200 })
      const client = yield* PlainClient.connect(to)
      yield* client.put("k", new Uint8Array(Limits.valueBytesMax))
      const other = yield* UnreadingClient.connecting(to)
      other.get("k", 40)
      yield* Sockets.until(() => {
        if (other.socket.writable) other.ping()
        return clientHangUps.stalled === 1
      })
      assert.isDefined(yield* client.get("k"))
    })
  )

  it.live(
    "that has not identified itself is disconnected when newer connections need its place",
    () =>
      Effect.gen(function* () {
        const { clientHangUps, to } = yield* serve({ clientConnectionsMax: 8 })
        const silent = yield* Effect.forEach(Array(20).keys(), () => Sockets.connecting(to))
        yield* Sockets.until(
          () => silent.filter(({ isClosed, isEnded }) => isClosed || isEnded).length === 18
        )
        // The two newest connections remain, and one of them is closed to make room for this client.
        const client = yield* PlainClient.connect(to)
        yield* client.put("k", "v")
        assert.strictEqual(clientHangUps.limit, 19)
      })
  )

  it.live(
    "beyond the connection limit is disconnected and counted, and only one event is logged for several such clients",
    () =>
      Effect.gen(function* () {
        const { clientHangUps, events, to } = yield* serve({ clientConnectionsMax: 1 })
        const client = yield* PlainClient.connect(to)
        yield* client.put("k", "v")
        const others = yield* Effect.forEach([1, 2, 3], () => Sockets.connecting(to))
        for (const { socket } of others) socket.write(Buffer.of(1))
        yield* Sockets.until(() => others.every(({ isClosed, isEnded }) => isClosed || isEnded))
        assert.strictEqual(clientHangUps.limit, 3)
        assert.deepStrictEqual(events, ["ClientConnectionsFull"])
      })
  )
})

it.effect("a member's connection is closed before it has been silent for a write's time-out", () =>
  Effect.gen(function* () {
    const { accept } = yield* ClientConnections.ClientConnections
    const [member, client] = [new Socket(), new Socket()]
    yield* Effect.forkChild(accept(member, "member", () => Effect.never))
    yield* Effect.forkChild(accept(client, "client", () => Effect.never))
    yield* TestClock.adjust(7_000)
    assert.isFalse(member.destroyed)
    yield* TestClock.adjust(3_000)
    assert.deepStrictEqual([member.destroyed, client.destroyed], [true, false])
  }).pipe(
    Effect.provide(
      ClientConnections.layer.pipe(
        Layer.provide([ClientQuotas.layer, ResponseBudget.layer]),
        Layer.provide(
          Stub.layer({ script: { beforeWrite: Effect.void }, proposalTimeoutMillis: 10_000 })
        )
      )
    )
  )
)
