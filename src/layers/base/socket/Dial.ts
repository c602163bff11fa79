/**
 * Provides one outgoing connection as a `Socket` for the RPC protocol. It connects once and never reconnects.
 *
 * No call keeps waiting after the connection has ended. A peer that stops reading cannot keep this process
 * from exiting. Proof: `test/layers/base/socket/Writer.test.ts`, `test/layers/server/rpc/RpcSocket.test.ts`.
 */
import { createConnection, type Socket as NetSocket } from "node:net"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import type * as Scope from "effect/Scope"
import * as Socket from "effect/socket/Socket"
import type { Endpoint } from "../../../domain/Endpoint.ts"
import * as MonotonicClock from "../runtime/MonotonicClock.ts"
import * as RunningClock from "../runtime/RunningClock.ts"
import * as DuplexSocket from "./DuplexSocket.ts"
import * as HostLookup from "./HostLookup.ts"
import * as IdleTimeout from "./IdleTimeout.ts"
import * as Writer from "./Writer.ts"

/** How long a connection may take to open, once its address is known. */
const openMillisMax = 3_000

/**
 * An effect that connects a socket, which the caller then owns. It has its own time limit. A failed attempt
 * leaves nothing open.
 */
export type Connect = Effect.Effect<NetSocket, unknown, Scope.Scope>

export interface Options {
  readonly connect: Connect
  /**
   * The connection is closed if nothing arrives for this long. Send pings to keep an idle connection open.
   */
  readonly silenceMillisMax: number
  /** Receives the connection's writer once the connection is open. */
  readonly onOpen?: (writer: Writer.SocketWriter) => void
}

export const layer = ({ connect, onOpen, silenceMillisMax }: Options): Layer.Layer<Socket.Socket> =>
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
      // A defect must fail the attempt too, or the caller would wait for ever.
      const attempt = connect.pipe(Effect.catchDefect(Effect.fail), Effect.mapError(openError))
      const connection = Effect.uninterruptibleMask((restore) =>
        Effect.flatMap(restore(attempt), acquireWriter)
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
export const withoutTls = (at: Endpoint | { readonly path: string }): Connect =>
  "path" in at
    ? opening(() => createConnection({ path: at.path, noDelay: true }), "connect")
    : Effect.flatMap(HostLookup.resolve(at), ({ host, lookup, port }) =>
        opening(() => createConnection({ host, port, lookup, noDelay: true }), "connect")
      )

/** Opens a socket and waits up to three seconds for `event`, which signals that the connection is ready. */
export const opening = <A extends NetSocket>(
  open: () => A,
  event: string
): Effect.Effect<A, Error> => {
  const opened = Effect.callback<A, Error>((resume) => {
    const socket = open()
    socket.once(event, () => resume(Effect.succeed(socket)))
    socket.once("close", () => resume(Effect.fail(new Error("the peer closed the connection"))))
    socket.on("error", (cause) => resume(Effect.fail(cause)))
    return Effect.sync(() => socket.destroy())
  })
  return RunningClock.timeoutOrElse(opened, {
    duration: openMillisMax,
    orElse: () => Effect.fail(new Error(`no connection within ${openMillisMax} ms`))
  })
}

/**
 * Destroys the socket when no bytes arrive for too long. A large response may take longer than the time-out,
 * as long as its bytes keep arriving.
 */
const destroyWhenSilent = (socket: NetSocket, silenceMillisMax: number): Effect.Effect<void> =>
  Effect.andThen(
    IdleTimeout.of(() => socket.bytesRead, silenceMillisMax),
    Effect.sync(() => socket.destroy(new Error("the connection went silent")))
  )
