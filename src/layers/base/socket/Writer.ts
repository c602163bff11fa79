/**
 * Writes frames to one TCP connection of the RPC protocol, in order and with backpressure.
 *
 * This class replaces the writer of `NodeSocket`, which waits uninterruptibly for `drain` even on a closed
 * connection. In this class, every wait ends when the connection closes. Frames are never dropped or
 * interleaved. Proof:
 * `test/layers/base/socket/Writer.test.ts`.
 */
import type { Socket as NetSocket } from "node:net"
import * as Effect from "effect/Effect"
import * as Socket from "effect/socket/Socket"
import * as Limits from "../../../domain/Limits.ts"

/** The failure of a write on a closed connection. */
export const closed: Effect.Effect<never, Socket.SocketError> = Effect.fail(
  new Socket.SocketError({
    reason: new Socket.SocketWriteError({ cause: new Error("the connection is closed") })
  })
)

/** A large frame is written in pieces of this size, so that the socket never buffers the whole frame. */
const pieceBytes = 256 * Limits.kibibyte

/** A closing socket is destroyed if the peer has not read the last bytes within this time. */
const closingMillisMax = 1_000

interface Frame {
  readonly bytes: Uint8Array
  sentBytes: number
  readonly since: number
  readonly resume: (exit: Effect.Effect<void, Socket.SocketError>) => void
}

/** The writer of one connection. Mutable. */
export class SocketWriter implements Socket.Writer {
  readonly socket: NetSocket
  /** The bytes of all frames so far, including those that still wait. */
  bytesQueued = 0
  private readonly nowMillis: () => number
  private waiting: Array<Frame> = []

  /** `nowMillis` provides the timestamps of queued frames. */
  constructor(socket: NetSocket, nowMillis: () => number) {
    this.socket = socket
    this.nowMillis = nowMillis
    socket.on("drain", () => this.flush())
    socket.on("close", () => this.close())
  }

  /** The time at which the oldest waiting frame was queued, or `undefined` if no frame is waiting. */
  get waitsSince(): number | undefined {
    return this.waiting[0]?.since
  }

  get waitingCount(): number {
    return this.waiting.length
  }

  /** Whether a frame would go straight to the socket. */
  get isFree(): boolean {
    return this.waiting.length === 0 && !this.socket.writableNeedDrain
  }

  /**
   * Returns once the last bytes are in the socket's buffer and the buffer is not full. Fails if the
   * connection closes. Interruption ends the wait, but the frame is still sent.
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
      this.bytesQueued += bytes.length
      const { isFree } = this
      if (isFree && bytes.length <= pieceBytes && socket.write(bytes)) return Effect.void
      const sentBytes = isFree && bytes.length <= pieceBytes ? bytes.length : 0
      return Effect.callback<void, Socket.SocketError>((resume) => {
        this.waiting.push({ bytes, sentBytes, since: this.nowMillis(), resume })
        this.flush()
      })
    })

  /**
   * Like `write`, but does not wait, and ignores a closed connection. The caller must bound what it posts.
   */
  post(bytes: Uint8Array): void {
    if (!this.socket.writable) return
    this.bytesQueued += bytes.length
    this.waiting.push({ bytes, sentBytes: 0, since: this.nowMillis(), resume: () => {} })
    this.flush()
  }

  readonly writeAll = (
    chunks: ReadonlyArray<Uint8Array | string>
  ): Effect.Effect<void, Socket.SocketError> =>
    Effect.forEach(chunks, this.write, { discard: true })

  /** Closes the socket after flushing its buffer, or after `closingMillisMax` if the peer does not read. */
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
        frame.resume(Effect.void)
      }
    }
  }

  private close(): void {
    const { waiting } = this
    this.waiting = []
    for (const { resume } of waiting) resume(closed)
  }
}
