/** SPEC §9: a body that outlasts Node's time-out goes on while it keeps the pace of the slowest link. */
import type { Server } from "node:http"
import type { Socket } from "node:net"
import * as NodeHttpServerRequest from "@effect/platform-node/NodeHttpServerRequest"
import { expect, it } from "@effect/vitest"
import * as Deferred from "effect/Deferred"
import * as Effect from "effect/Effect"
import * as HttpRouter from "effect/http/HttpRouter"
import * as HttpServerResponse from "effect/http/HttpServerResponse"
import * as TestClock from "effect/testing/TestClock"
import * as LoopbackServer from "../../../src/layers/http/LoopbackServer.ts"
import * as Sockets from "../../support/Sockets.ts"

const halfSecondCount = 40

it.effect.each([
  { status: 200, bytesPerSecond: 110_000 },
  { status: 408, bytesPerSecond: 20_000 },
  { status: 408, bytesPerSecond: 1_000_000, stopsAfter: 2 }
])("a late body gets this answer: %j", ({ bytesPerSecond, status, stopsAfter = Infinity }) =>
  Effect.gen(function* () {
    const arrival = yield* Deferred.make<Socket & { readonly server: Server }>()
    const route = HttpRouter.add("PUT", "/", (request) =>
      Deferred.succeed(
        arrival,
        NodeHttpServerRequest.toIncomingMessage(request).socket as never
      ).pipe(
        Effect.andThen(request.arrayBuffer),
        Effect.as(HttpServerResponse.text("done")),
        Effect.orDie
      )
    )
    const options = { bodyBytesMax: 1e8, remoteAdvice: "" }
    const address = yield* LoopbackServer.serve({ host: "127.0.0.1", port: 0 }, route, options)
    const { socket } = yield* Sockets.connecting(address)
    let answer = ""
    socket.on("data", (bytes) => {
      answer += bytes
    })
    const piece = Buffer.alloc(bytesPerSecond / 2)
    const length = halfSecondCount * piece.length
    socket.write(`PUT / HTTP/1.1\r\nHost: localhost\r\nContent-Length: ${length}\r\n\r\n`)
    const served = yield* Deferred.await(arrival)
    served.server.emit("clientError", { code: "ERR_HTTP_REQUEST_TIMEOUT" }, served)
    for (let count = 0; count < halfSecondCount && !served.destroyed; count++) {
      if (count < stopsAfter) socket.write(piece)
      const isRead = () => served.destroyed || served.bytesRead === socket.bytesWritten
      yield* TestClock.withLive(Sockets.until(isRead))
      yield* TestClock.adjust(500)
    }
    yield* TestClock.withLive(Sockets.until(() => answer !== ""))
    expect(answer).toContain(`HTTP/1.1 ${status}`)
  })
)
