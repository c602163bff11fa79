/**
 * Provides one outgoing connection as a `Socket` for the RPC protocol. It connects once and never reconnects.
 *
 * No call keeps waiting after the connection has ended. A peer that stops reading cannot keep this process
 * from exiting. Proof: `test/layers/socket/Writer.test.ts`, `test/layers/rpc/RpcSocket.test.ts`.
 */
import { createConnection, type NetConnectOpts, type Socket as NetSocket } from "node:net"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import type * as Scope from "effect/Scope"
import * as Socket from "effect/socket/Socket"
import * as MonotonicClock from "../runtime/MonotonicClock.ts"
import * as RunningClock from "../runtime/RunningClock.ts"
import * as DuplexSocket from "./DuplexSocket.ts"
import * as IdleTimeout from "./IdleTimeout.ts"
import * as Writer from "./Writer.ts"

/** An effect that connects a socket, which the caller then owns. A failed attempt leaves nothing open. */
export type Connect = Effect.Effect<NetSocket, unknown, Scope.Scope>

export interface Options {
  readonly connect: Connect
  /** The time-out for connecting. */
  readonly openMillisMax: number
  /**
   * The connection is closed if nothing arrives for this long. Send pings to keep an idle connection open.
   */
  readonly silenceMillisMax: number
  /** Receives the connection's writer once the connection is open. */
  readonly onOpen?: (writer: Writer.SocketWriter) => void
}

export const layer = ({
  connect,
  onOpen,
  openMillisMax,
  silenceMillisMax
}: Options): Layer.Layer<Socket.Socket> =>
  Layer.effect(
    Socket.Socket,
    Effect.gen(function* () {
      const now = yield* MonotonicClock.now
      let writer: Writer.SocketWriter | undefined
      const acquireWriter = (socket: NetSocket) =>
        Effect.acquireRelease(
          Effect.sync(() => new Writer.SocketWriter(socket, now)),
          (newWriter) => Effect.sync(() => newWriter.endSoon())
        )
      const connectInTime = connect.pipe(
        RunningClock.timeout(openMillisMax),
        Effect.mapError(openError)
      )
      const connection = Effect.uninterruptibleMask((restore) =>
        Effect.flatMap(restore(connectInTime), acquireWriter)
      ).pipe(
        Effect.flatMap((newWriter) => {
          writer = newWriter
          onOpen?.(newWriter)
          const { socket } = newWriter
          return Effect.as(Effect.forkScoped(destroyWhenSilent(socket, silenceMillisMax)), socket)
        })
      )
      const { reader } = yield* DuplexSocket.make(connection)
      const write: Socket.Writer["write"] = (chunk) =>
        Effect.suspend(() => writer?.write(chunk) ?? Writer.closed)
      const writeAll: Socket.Writer["writeAll"] = (chunks) =>
        Effect.suspend(() => writer?.writeAll(chunks) ?? Writer.closed)
      return Socket.make({ reader, writer: Effect.succeed({ write, writeAll }) })
    })
  )

const openError = (cause: unknown): Socket.SocketError =>
  new Socket.SocketError({ reason: new Socket.SocketOpenError({ kind: "Unknown", cause }) })

/** Connects without TLS, over TCP or a Unix socket. */
export const withoutTls = (at: NetConnectOpts): Connect =>
  opening(() => createConnection({ ...at, noDelay: true }), "connect")

/** Opens a socket and waits for `event`, which signals that the connection is ready. */
export const opening = <A extends NetSocket>(open: () => A, event: string) =>
  Effect.callback<A, Error>((resume) => {
    const socket = open()
    socket.once(event, () => resume(Effect.succeed(socket)))
    socket.once("close", () => resume(Effect.fail(new Error("the peer closed the connection"))))
    socket.on("error", (cause) => resume(Effect.fail(cause)))
    return Effect.sync(() => socket.destroy())
  })

/**
 * Destroys the socket when no bytes arrive for too long. A large response may take longer than the time-out,
 * as long as its bytes keep arriving.
 */
const destroyWhenSilent = (socket: NetSocket, silenceMillisMax: number): Effect.Effect<void> =>
  Effect.andThen(
    IdleTimeout.of(() => socket.bytesRead, silenceMillisMax),
    Effect.sync(() => socket.destroy(new Error("the connection went silent")))
  )
