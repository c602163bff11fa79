/**
 * What is written to one TCP connection of the RPC protocol: in turn, as fast as the other end takes it.
 *
 * The writer of `NodeSocket` waits for `drain` on a connection that has closed, where no interruption
 * reaches it. What must never happen here: a wait that outlasts the connection; a frame that is dropped,
 * or that another one breaks into. Proof: `test/layers/socket/Writer.test.ts`.
 */
import type { Socket as NetSocket } from "node:net"
import * as Effect from "effect/Effect"
import * as Socket from "effect/socket/Socket"
import * as Limits from "../../domain/Limits.ts"

/** What a write fails with on a connection that is closed. */
export const closed: Effect.Effect<never, Socket.SocketError> = Effect.fail(
  new Socket.SocketError({
    reason: new Socket.SocketWriteError({ cause: new Error("the connection is closed") })
  })
)

/** A frame goes out in pieces, so that others are not copied behind it into the socket's own buffer. */
const pieceBytes = 256 * Limits.kibibyte

/** After this an end that does not take the last bytes is hung up on. */
const closingMillisMax = 1_000

interface Frame {
  readonly bytes: Uint8Array
  sentBytes: number
  readonly since: number
  readonly left: (exit: Effect.Effect<void, Socket.SocketError>) => void
}

/** Mutable: one per connection. */
export class SocketWriter implements Socket.Writer {
  readonly socket: NetSocket
  private readonly nowMillis: () => number
  private waiting: Array<Frame> = []

  /** `nowMillis` dates what waits. */
  constructor(socket: NetSocket, nowMillis: () => number) {
    this.socket = socket
    this.nowMillis = nowMillis
    socket.on("drain", () => this.flush())
    socket.on("close", () => this.close())
  }

  /** Since when the oldest frame has waited for the other end; `undefined` if none does. */
  get waitsSince(): number | undefined {
    return this.waiting[0]?.since
  }

  /**
   * Returns when the last bytes are in the buffer of the socket and that is not full, or fails when the
   * connection closes. Who is interrupted does not wait any more; the frame is sent all the same.
   */
  readonly write = (
    chunk: Uint8Array | string | Socket.CloseEvent
  ): Effect.Effect<void, Socket.SocketError> =>
    Effect.suspend(() => {
      const { socket } = this
      if (Socket.isCloseEvent(chunk)) {
        socket.destroy()
        return Effect.void
      }
      if (!socket.writable) return closed
      const bytes = typeof chunk === "string" ? Buffer.from(chunk) : chunk
      const isFree = this.waiting.length === 0 && !socket.writableNeedDrain
      if (isFree && bytes.length <= pieceBytes && socket.write(bytes)) return Effect.void
      const sentBytes = isFree && bytes.length <= pieceBytes ? bytes.length : 0
      return Effect.callback<void, Socket.SocketError>((left) => {
        this.waiting.push({ bytes, sentBytes, since: this.nowMillis(), left })
        this.flush()
      })
    })

  readonly writeAll = (
    chunks: ReadonlyArray<Uint8Array | string>
  ): Effect.Effect<void, Socket.SocketError> =>
    Effect.forEach(chunks, this.write, { discard: true })

  /** What has been written may still leave; an end that does not take it is hung up on. */
  endSoon(): void {
    const { socket } = this
    if (socket.destroyed) return
    if (socket.connecting) return void socket.destroy()
    const timer = setTimeout(() => socket.destroy(), closingMillisMax)
    socket.once("close", () => clearTimeout(timer))
    socket.destroySoon()
  }

  private flush(): void {
    const { socket } = this
    while (this.waiting.length > 0 && socket.writable && !socket.writableNeedDrain) {
      const frame = this.waiting[0]!
      const { bytes, sentBytes } = frame
      if (sentBytes < bytes.length) {
        const piece = bytes.subarray(sentBytes, sentBytes + pieceBytes)
        frame.sentBytes += piece.length
        socket.write(piece)
      } else {
        this.waiting.shift()
        frame.left(Effect.void)
      }
    }
  }

  private close(): void {
    const { waiting } = this
    this.waiting = []
    for (const { left } of waiting) left(closed)
  }
}
