/** Bytes that are no RPC message fail the call, and add no line to the log of either side. */
import { once } from "node:events"
import * as net from "node:net"
import { expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Logger from "effect/Logger"
import * as PlainClient from "../../../../scripts/processes/PlainClient.ts"
import { conversation } from "../../../support/HostileSockets.ts"
import { serve } from "../../../support/StubServer.ts"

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
    const to = yield* serve({ beforeWrite: Effect.logError("from a write") })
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
