/**
 * One connection as a socket of the RPC protocol. It is dialled once.
 *
 * What must never happen here: a call that waits for a connection that has ended, or a program kept alive
 * by one that nobody reads. Proof: `test/layers/socket/Writer.test.ts`,
 * `test/layers/rpc/RpcSocket.test.ts`.
 */
import { createConnection, type NetConnectOpts, type Socket as NetSocket } from "node:net"
import * as NodeSocket from "@effect/platform-node/NodeSocket"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import type * as Scope from "effect/Scope"
import * as Socket from "effect/socket/Socket"
import * as MonotonicClock from "../MonotonicClock.ts"
import * as RunningClock from "../RunningClock.ts"
import * as Silence from "./Silence.ts"
import * as SocketWriter from "./Writer.ts"

/** Returns what is connected, which belongs to whoever has asked; leaves nothing behind if it fails. */
export type Connect = Effect.Effect<NetSocket, unknown, Scope.Scope>

export interface Options {
  readonly connect: Connect
  /** How long it may take to open. */
  readonly openMillisMax: number
  /** It is given up when not a byte has come for this long: for who asks, or pings, all the time. */
  readonly silenceMillisMax: number
}

export const layer = ({
  connect,
  openMillisMax,
  silenceMillisMax
}: Options): Layer.Layer<Socket.Socket> =>
  Layer.effect(
    Socket.Socket,
    Effect.gen(function* () {
      const now = yield* MonotonicClock.now
      let writer: SocketWriter.SocketWriter | undefined
      const written = (socket: NetSocket) =>
        Effect.acquireRelease(
          Effect.sync(() => new SocketWriter.SocketWriter(socket, now)),
          (opened) => Effect.sync(() => opened.endSoon())
        )
      const connected = connect.pipe(
        RunningClock.timeout(openMillisMax),
        Effect.mapError(notOpened)
      )
      const connection = Effect.uninterruptibleMask((restore) =>
        Effect.flatMap(restore(connected), written)
      ).pipe(
        Effect.flatMap((opened) => {
          writer = opened
          const { socket } = opened
          return Effect.as(Effect.forkScoped(endedBySilence(socket, silenceMillisMax)), socket)
        })
      )
      const { reader } = yield* NodeSocket.fromDuplex(connection, {
        disableReconnects: true
      })
      const write: Socket.Writer["write"] = (chunk) =>
        Effect.suspend(() => writer?.write(chunk) ?? SocketWriter.closed)
      const writeAll: Socket.Writer["writeAll"] = (chunks) =>
        Effect.suspend(() => writer?.writeAll(chunks) ?? SocketWriter.closed)
      return Socket.make({ reader, writer: Effect.succeed({ write, writeAll }) })
    })
  )

const notOpened = (cause: unknown): Socket.SocketError =>
  new Socket.SocketError({ reason: new Socket.SocketOpenError({ kind: "Unknown", cause }) })

/** In clear, by TCP or by a socket of the file system. */
export const inClear = (at: NetConnectOpts): Connect =>
  opening(() => createConnection({ ...at, noDelay: true }), "connect")

/** Waits for `event`, which says that the connection is ready. */
export const opening = <A extends NetSocket>(open: () => A, event: string) =>
  Effect.callback<A, Error>((resume) => {
    const socket = open()
    socket.once(event, () => resume(Effect.succeed(socket)))
    socket.once("close", () => resume(Effect.fail(new Error("it has hung up"))))
    socket.on("error", (cause) => resume(Effect.fail(cause)))
    return Effect.sync(() => socket.destroy())
  })

/** By bytes: a large answer that takes its time is no silence. */
const endedBySilence = (socket: NetSocket, silenceMillisMax: number): Effect.Effect<void> =>
  Effect.andThen(
    Silence.of(() => socket.bytesRead, silenceMillisMax),
    Effect.sync(() => socket.destroy(new Error("it is silent")))
  )
