/** Both ends of TCP connections, for testing what sits between them. Each end records what it receives. */
import { connect, createServer, type Server, type Socket } from "node:net"
import * as Effect from "effect/Effect"
import { hangMillis } from "../../scripts/processes/HangGuard.ts"

/** Mutable: one end of a connection. */
export class SocketEnd {
  readonly socket: Socket
  private readonly chunks: Array<Buffer> = []
  isConnected = false
  /** The other end has half-closed the connection. */
  isEnded = false
  isClosed = false
  /** The code of the error that closed the socket. */
  code: string | undefined

  constructor(socket: Socket) {
    this.socket = socket
    socket.on("connect", () => {
      this.isConnected = true
    })
    socket.on("data", (bytes: Buffer) => this.chunks.push(bytes))
    socket.on("end", () => {
      this.isEnded = true
    })
    socket.on("error", (cause: NodeJS.ErrnoException) => {
      this.code = cause.code
    })
    socket.on("close", () => {
      this.isClosed = true
    })
  }

  get bytes(): Buffer {
    return Buffer.concat(this.chunks)
  }

  get text(): string {
    return this.bytes.toString("latin1")
  }

  send(text: string): void {
    this.socket.write(text, "latin1")
  }
}

/** Listens until the scope closes. The server sends nothing unless the test does. */
export const listening = Effect.map(
  Effect.acquireRelease(
    Effect.callback<{ readonly server: Server; readonly ends: Array<SocketEnd> }>((resume) => {
      const ends: Array<SocketEnd> = []
      const server = createServer({ allowHalfOpen: true }, (socket) => {
        ends.push(new SocketEnd(socket))
      })
      server.listen(0, "127.0.0.1", () => resume(Effect.succeed({ server, ends })))
    }),
    ({ ends, server }) =>
      Effect.callback<void>((resume) => {
        for (const { socket } of ends) socket.destroy()
        server.close(() => resume(Effect.void))
      })
  ),
  ({ ends, server }) => {
    const address = server.address()
    const port = typeof address === "object" && address !== null ? address.port : 0
    return { ends, address: { host: "127.0.0.1", port } }
  }
)

/** Starts to connect, without waiting for the connection. The socket is destroyed when the scope closes. */
export const connecting = (address: { readonly host: string; readonly port: number }) =>
  Effect.acquireRelease(
    Effect.sync(() => new SocketEnd(connect({ ...address, allowHalfOpen: true }))),
    ({ socket }) => Effect.sync(() => socket.destroy())
  )

/**
 * Checks the condition on every turn of the event loop until it holds. Dies if that takes too long.
 * Repeats `meanwhile`, because messages sent before there is a connection are lost.
 */
export const until = (condition: () => boolean, meanwhile: () => void = () => {}) =>
  Effect.promise(async (signal) => {
    const deadline = performance.now() + hangMillis
    for (let at = 0; !signal.aborted && !condition(); at++) {
      if (performance.now() > deadline) throw new Error(`this never became true: ${condition}`)
      if (at % 10 === 0) meanwhile()
      await turn()
    }
  })

/** Waits for `count` turns of the event loop, so that local sockets can make progress. */
export const turns = (count: number) =>
  Effect.promise(async () => {
    for (let at = 0; at < count; at++) await turn()
  })

const turn = () => new Promise((resolve) => setImmediate(resolve))
