/** Fake members on the socket transport, and servers that only pretend to be members. */
import { createServer, type Server, type Socket } from "node:net"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Frame from "../../src/domain/replication/peer/Frame.ts"
import * as Handshake from "../../src/domain/replication/peer/Handshake.ts"
import * as TransportSocket from "../../src/layers/replication/peer/TransportSocket.ts"
import { member, Post } from "../contracts/Transport.ts"
import { openingOf } from "./PeerIdentities.ts"
import { type SocketPeerOptions, socketPeer } from "./SocketPeer.ts"

/** Opens a member on its own port. It has no peers until the test sets them. */
export const openMember = Effect.fnUntraced(function* (
  id: number,
  options: SocketPeerOptions = {}
) {
  const { events, parts, seen } = socketPeer(id, options)
  const { address, transport } = yield* TransportSocket.open({
    listen: { host: "127.0.0.1", port: 0 },
    clientEndpoint: Effect.succeed(`client-of-${id}:1`)
  }).pipe(Effect.provide(yield* Layer.build(parts)))
  return { id, address, post: new Post(transport), events, seen }
})

export type Member = Effect.Success<ReturnType<typeof openMember>>

/** Starts a server that passes each connection to `handle`. Returns its port and its connections. */
export const rogue = (handle: (socket: Socket) => void) =>
  Effect.acquireRelease(
    Effect.promise(
      () =>
        new Promise<{ server: Server; port: number; sockets: Array<Socket> }>((resolve) => {
          const sockets: Array<Socket> = []
          const server = createServer((socket) => {
            sockets.push(socket)
            socket.on("error", () => {})
            handle(socket)
          })
          server.listen(0, "127.0.0.1", () => {
            const address = server.address()
            resolve({ server, port: typeof address === "object" ? address!.port : 0, sockets })
          })
        })
    ),
    ({ server, sockets }) =>
      Effect.sync(() => {
        for (const socket of sockets) socket.destroy()
        server.close()
      })
  )

/** Returns the greeting that the member `id` sends to member 1. */
export const greetingOf = (id: number): Buffer => {
  const { clusterId, groupId, ...opening } = openingOf(id)
  const node = { ...opening, endpoint: "", address: "127.0.0.1:1" }
  return Handshake.encode({ clusterId, groupId, node, to: member(1) })
}

export const framed = (type: "hello" | "welcome", body: Buffer): Buffer =>
  Buffer.concat([Frame.header(type, body.length), body])
