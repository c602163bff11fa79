/**
 * Turns a Node.js socket into an Effect socket that is used for one connection.
 *
 * A socket can close before it is wrapped, for example during a handshake. `NodeSocket.fromDuplex` misses
 * such a close, because it relies on events. Its reader would wait forever, and the connection would appear
 * to be open. So this module also checks whether the socket is already closed.
 * Proof: `test/layers/base/wire/Connection.test.ts`.
 */
import type { Socket as NetSocket } from "node:net"
import * as NodeSocket from "@effect/platform-node/NodeSocket"
import * as Effect from "effect/Effect"
import * as Socket from "effect/socket/Socket"

const closed = Effect.fail(
  new Socket.SocketError({ reason: new Socket.SocketCloseError({ code: 1000 }) })
)

/** Wraps the socket that `open` returns. If that socket is already closed, the first read fails at once. */
export const make = Effect.fnUntraced(function* <R>(
  open: Effect.Effect<NetSocket, Socket.SocketError, R>
) {
  let socket: NetSocket | undefined
  const opening = Effect.map(open, (opened) => {
    socket = opened
    return opened
  })
  const { reader, writer } = yield* NodeSocket.fromDuplex(opening, { disableReconnects: true })
  // Check for a closed socket only after the reader has subscribed to its events, so that no close is missed.
  const checked = Effect.map(reader, (opened) =>
    socket?.destroyed === true || socket?.readableEnded === true
      ? { ...opened, pull: closed }
      : opened
  )
  return Socket.make({ writer, reader: checked })
})
