/**
 * Snapshot transfers. Each has its own connection, so it delays no other traffic (SPEC §16).
 *
 * A snapshot is streamed in pieces. Both sides buffer only a few, so memory use does not grow with the
 * snapshot. The sender waits for the socket to drain, and the receiver stops reading until it has consumed
 * the buffered pieces. A stalled transfer times out. A transfer succeeds only if the receiver has installed
 * the snapshot. Proof: `test/contracts/SnapshotTransfer.ts`.
 */
import * as Cause from "effect/Cause"
import * as Deferred from "effect/Deferred"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import type * as Scope from "effect/Scope"
import * as Stream from "effect/Stream"
import type { MemberId } from "../../../domain/Ids.ts"
import * as Limits from "../../../domain/Limits.ts"
import {
  SnapshotTransferFailure,
  type TransferFailedReason
} from "../../../domain/replication/peer/Errors.ts"
import type { Frame } from "../../../domain/replication/peer/Frame.ts"
import * as PeerMessages from "../../../domain/replication/peer/PeerMessages.ts"
import type { InstallSnapshot } from "../../../domain/replication/raft/Message.ts"
import type { Receiver } from "../../../services/replication/Transport.ts"
import * as Periodic from "../../base/runtime/Periodic.ts"
import * as IdleTimeout from "../../base/socket/IdleTimeout.ts"
import type { PeerSocket } from "./Socket.ts"

/** The receiver pauses the socket once it has buffered this many bytes. */
const waitingBytesMax = Limits.mebibyte

const failure = (peer: MemberId, reason: TransferFailedReason) =>
  new SnapshotTransferFailure({ peer, reason })

/** Limits concurrent transfers in one direction: one per peer, and `countMax` in total. */
export class TransferSlots {
  private readonly countMax: number
  private readonly peers = new Set<MemberId>()

  constructor(countMax: number) {
    this.countMax = countMax
  }

  /**
   * Reserves one transfer for `peer` until the scope closes. Fails with `busy` if that peer already has a
   * transfer, or if `countMax` transfers are running.
   */
  take(peer: MemberId): Effect.Effect<void, SnapshotTransferFailure, Scope.Scope> {
    const acquire = Effect.suspend(() => {
      const isFree = this.peers.size < this.countMax && !this.peers.has(peer)
      if (!isFree) return Effect.fail(failure(peer, "busy"))
      this.peers.add(peer)
      return Effect.void
    })
    return Effect.acquireRelease(acquire, () => Effect.sync(() => this.peers.delete(peer)))
  }
}

/** Sends a snapshot over a `transfer` connection. Returns once the peer has installed the snapshot. */
export const send = Effect.fnUntraced(function* <E>(
  socket: PeerSocket,
  message: InstallSnapshot,
  bytes: Stream.Stream<Uint8Array, E>,
  { stallMillis }: { readonly stallMillis: number }
) {
  const { to: peer } = message
  const outcome = Deferred.makeUnsafe<void, SnapshotTransferFailure>()
  socket.onFrame = ({ body, type }) => {
    if (type === "alive") return
    const isInstalled = type === "outcome" && body.length === 1 && body[0] === 1
    Deferred.doneUnsafe(
      outcome,
      isInstalled ? Exit.void : Exit.fail(failure(peer, "receiverFailed"))
    )
  }
  const failOnClose = Effect.andThen(socket.closed, Deferred.fail(outcome, failure(peer, "broken")))
  const failOnStall = Effect.andThen(
    IdleTimeout.of(() => socket.bytesSent + socket.bytesReceived, stallMillis),
    Deferred.fail(outcome, failure(peer, "stalled"))
  )
  yield* Effect.forkScoped(Effect.race(failOnClose, failOnStall))
  socket.send("messages", PeerMessages.encode([message]))
  const sendAll = Stream.runForEach(bytes, (piece) => sendPiece(socket, piece)).pipe(
    Effect.andThen(Effect.sync(() => socket.send("end", Buffer.alloc(0)))),
    Effect.andThen(Deferred.await(outcome))
  )
  yield* Effect.raceFirst(Deferred.await(outcome), sendAll)
})

/** Sends the piece in chunks, and returns when the socket can take more. */
const sendPiece = (socket: PeerSocket, piece: Uint8Array): Effect.Effect<void> => {
  const { buffer, byteLength, byteOffset } = piece
  return Effect.gen(function* () {
    for (let from = 0; from < byteLength; from += Limits.snapshotFrameBytesMax) {
      const size = Math.min(Limits.snapshotFrameBytesMax, byteLength - from)
      const hasRoom = socket.send("chunk", Buffer.from(buffer, byteOffset + from, size))
      if (!hasRoom) yield* awaitDrain(socket)
    }
  })
}

/** Waits for the socket to drain. Checks `isFull` too, because the drain event might already have fired. */
const awaitDrain = (socket: PeerSocket): Effect.Effect<void> =>
  Effect.callback((resume) => {
    socket.onDrained = () => resume(Effect.void)
    if (!socket.isFull) socket.onDrained()
  })

/**
 * Receives a snapshot on a `transfer` connection, passes the data to the `snapshot` callback, and sends the
 * outcome back.
 */
export const receive = Effect.fnUntraced(function* (
  socket: PeerSocket,
  ends: PeerMessages.Ends,
  snapshot: NonNullable<Receiver["snapshot"]>,
  { isPull, stallMillis }: { readonly stallMillis: number; readonly isPull?: boolean }
) {
  const inbox = new Inbox(socket, ends.from)
  // The donor waits for this frame, so that it sends nothing before the inbox exists.
  if (isPull) socket.send("alive", Buffer.alloc(0))
  yield* Effect.forkScoped(
    Effect.andThen(
      socket.closed,
      Effect.sync(() => inbox.break())
    )
  )
  const message = yield* inbox.message(ends, stallMillis)
  yield* Periodic.every(
    "snapshot keep-alive",
    stallMillis / 4,
    Effect.sync(() => socket.send("alive", Buffer.alloc(0)))
  )
  const exit = yield* Effect.exit(
    snapshot(message, Stream.fromPull(Effect.succeed(inbox.pull(stallMillis))))
  )
  if (Exit.isFailure(exit) && Cause.hasInterrupts(exit.cause)) return
  socket.endWith("outcome", Buffer.from([Exit.isSuccess(exit) ? 1 : 0]))
  yield* Effect.timeoutOption(socket.closed, stallMillis)
})

/** Buffers the received frames of one snapshot. Each connection has its own mutable instance. */
class Inbox {
  private readonly socket: PeerSocket
  private readonly peer: MemberId
  private first: Frame | undefined = undefined
  private pieces: Array<Uint8Array> = []
  private waitingBytes = 0
  private hasEnded = false
  private isBroken = false
  /** Wakes the fibre that is waiting in `until`. */
  private wake: () => void = () => {}

  constructor(socket: PeerSocket, peer: MemberId) {
    this.socket = socket
    this.peer = peer
    socket.onFrame = (frame) => this.take(frame)
  }

  break(): void {
    this.isBroken = true
    this.wake()
  }

  /** Waits for the `InstallSnapshot` message that precedes the pieces. */
  message(ends: PeerMessages.Ends, stallMillis: number) {
    return Effect.gen({ self: this }, function* () {
      yield* this.until(() => this.first !== undefined, stallMillis)
      const { body, type } = this.first!
      const messages = type === "messages" ? PeerMessages.decode(ends, body) : undefined
      const [message, ...others] = messages?._tag === "Success" ? messages.success : []
      const isValid = message?._tag === "InstallSnapshot" && others.length === 0
      return isValid ? message : yield* failure(this.peer, "broken")
    })
  }

  /** Waits for at least one piece and returns all buffered pieces. Signals the end after the last piece. */
  pull(stallMillis: number) {
    return Effect.gen({ self: this }, function* () {
      yield* this.until(() => this.pieces.length > 0 || this.hasEnded, stallMillis)
      const [first, ...others] = this.pieces
      if (first === undefined) return yield* Cause.done()
      this.pieces = []
      this.waitingBytes = 0
      this.socket.resume()
      return [first, ...others] as const
    })
  }

  private take(frame: Frame): void {
    if (this.first === undefined) this.first = frame
    else if (frame.type === "chunk" && !this.hasEnded) this.add(frame.body)
    else if (frame.type === "end" && !this.hasEnded) this.hasEnded = true
    else return this.socket.destroy()
    this.wake()
  }

  private add(piece: Uint8Array): void {
    this.pieces.push(piece)
    this.waitingBytes += piece.length
    if (this.waitingBytes >= waitingBytesMax) this.socket.pause()
  }

  /** Waits until `holds` returns true. Fails if the connection closes or stays silent for too long. */
  private until(holds: () => boolean, stallMillis: number) {
    const awaitWake = Effect.callback<void>((resume) => {
      this.wake = () => {
        if (holds() || this.isBroken) resume(Effect.void)
      }
      // A frame may have arrived before the callback was installed.
      this.wake()
    })
    return Effect.gen({ self: this }, function* () {
      if (holds()) return
      // The peer is silent while it reads the snapshot from its disk, so wait twice as long as `stallMillis`.
      const silence = IdleTimeout.of(() => this.socket.bytesReceived, 2 * stallMillis)
      const failOnStall = Effect.andThen(silence, Effect.fail(failure(this.peer, "stalled")))
      yield* Effect.raceFirst(awaitWake, failOnStall)
      if (!holds()) return yield* failure(this.peer, "broken")
    })
  }
}
