/**
 * A socket can close between its handshake and its first read. A member that has just restarted closes its
 * connections in this way until it serves requests. Such a connection must not count as open forever.
 */
import { once } from "node:events"
import { type AddressInfo, connect, createServer } from "node:net"
import { assert, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import * as FiberSet from "effect/FiberSet"
import * as DuplexSocket from "../../../../src/layers/base/socket/DuplexSocket.ts"
import * as Connection from "../../../../src/layers/base/wire/Connection.ts"

/** Returns a socket whose `close` event is already over. */
const closedSocket = Effect.promise(async () => {
  const server = createServer((socket) => socket.end()).listen(0, "127.0.0.1")
  await once(server, "listening")
  const socket = connect((server.address() as AddressInfo).port, "127.0.0.1").resume()
  await once(socket, "close")
  server.close()
  return socket
})

it.live(
  "a connection that is opened on an already closed socket fails with EndpointUnreachable, and does not count as open",
  () =>
    Effect.gen(function* () {
      const { answers, ended, isOpen } = yield* Connection.open("a member", closedSocket)
      assert.strictEqual((yield* Effect.flip(answers))._tag, "EndpointUnreachable")
      yield* ended
      assert.isFalse(isOpen())
    })
)

it.live("a server does not wait for bytes from a socket that has already closed", () =>
  Effect.gen(function* () {
    const { reader } = yield* DuplexSocket.make(closedSocket)
    const failure = yield* Effect.flip(Effect.flatMap(reader, ({ pull }) => pull))
    assert.strictEqual(failure.reason._tag, "SocketCloseError")
  })
)

it.effect("a request that Effect itself interrupts has an unknown outcome", () =>
  Effect.gen(function* () {
    const handlers = yield* FiberSet.make()
    const handler = yield* FiberSet.run(handlers, Effect.never)
    yield* FiberSet.clear(handlers)
    const failure = yield* Effect.flip(Connection.answered("a node", Fiber.join(handler)))
    assert.strictEqual(failure._tag, "ConnectionLost")
  })
)
