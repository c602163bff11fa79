/** Bytes that are no RPC message fail the call, and add no line to the log of either side. */
import { once } from "node:events"
import * as net from "node:net"
import { assert, expect, it } from "@effect/vitest"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Logger from "effect/Logger"
import * as SocketServer from "effect/socket/SocketServer"
import * as PlainClient from "../../../scripts/processes/PlainClient.ts"
import * as NodeFront from "../../../src/layers/front/NodeFront.ts"
import * as RpcServerSocket from "../../../src/layers/rpc/ServerSocket.ts"
import { conversation } from "../../support/HostileSockets.ts"
import * as Stub from "../../support/ProcessStubServices.ts"

const host = "127.0.0.1"
const foreign = Buffer.from("220 mail.example ESMTP\r\n".repeat(20))

const linesOf = Effect.fnUntraced(function* <E, R>(work: Effect.Effect<void, E, R>) {
  const lines: Array<string> = []
  const logger = Logger.make(({ message }) => lines.push(String(message)))
  yield* Effect.provide(Effect.scoped(work), Logger.layer([logger]))
  return lines
})

it.live("a node logs nothing for another protocol, and still logs the lines of a request", () =>
  Effect.gen(function* () {
    const script = { beforeWrite: Effect.logError("from a write") }
    const context = yield* RpcServerSocket.layer({ host, port: 0 }).pipe(
      Layer.provide(NodeFront.layer),
      Layer.provide(Stub.layer({ script, proposalTimeoutMillis: 2_000 })),
      Layer.build
    )
    const { address } = Context.get(context, SocketServer.SocketServer)
    assert(address._tag === "InetAddressV4")
    const to = { host, port: address.port }
    yield* conversation(to, { pieces: [foreign], leaves: "afterFirstAnswer" })
    yield* (yield* PlainClient.connect(to)).put("k", "v")
  }).pipe(
    linesOf,
    Effect.map((lines) => expect(lines).toEqual(["from a write"]))
  )
)

it.live("a client fails without a log line if the server speaks another protocol", () =>
  Effect.gen(function* () {
    const server = net.createServer((socket) => {
      socket.on("error", () => {}).once("data", () => socket.end(foreign))
    })
    yield* Effect.addFinalizer(() => Effect.sync(() => server.close()))
    yield* Effect.promise(() => once(server.listen(0, host), "listening"))
    const { port } = server.address() as net.AddressInfo
    const get = Effect.flatMap(PlainClient.connect({ host, port }), (client) => client.get("k"))
    expect((yield* Effect.flip(get))._tag).toBe("EndpointUnreachable")
  }).pipe(
    linesOf,
    Effect.map((lines) => expect(lines).toEqual([]))
  )
)
