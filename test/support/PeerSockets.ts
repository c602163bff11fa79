/** A connection between two members, as a pair of framed sockets. */
import { connect, createServer, type Server, type Socket } from "node:net"
import * as Effect from "effect/Effect"
import { PeerSocket } from "../../src/layers/replication/peer/Socket.ts"

/** Opens both ends of a connection. The far end sends nothing unless the test does. */
export const peerSockets = Effect.gen(function* () {
  const pair = Effect.callback<{ server: Server; here: Socket; there: Socket }>((resume) => {
    const server = createServer()
    server.listen(0, "127.0.0.1", () => {
      const address = server.address()
      const here = connect({
        host: "127.0.0.1",
        port: typeof address === "object" ? address!.port : 0
      })
      server.once("connection", (there) => resume(Effect.succeed({ server, here, there })))
    })
  })
  const { here, there } = yield* Effect.acquireRelease(pair, ({ here, server, there }) =>
    Effect.sync(() => {
      here.destroy()
      there.destroy()
      server.close()
    })
  )
  return { near: new PeerSocket(here), far: new PeerSocket(there), farSocket: there }
})
