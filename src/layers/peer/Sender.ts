/**
 * The way out to one peer: dials it, greets it, and sends what waits for it (SPEC §9).
 *
 * What must never happen here: a message sent to a node that is not the member it was dialled as, a
 * caller that waits for a peer, memory that grows with a peer that is gone.
 * Proof: `test/contracts/Transport.ts`, `test/layers/peer/TransportSocket.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Random from "effect/Random"
import * as Result from "effect/Result"
import type * as Scope from "effect/Scope"
import type { OpeningId } from "../../domain/Ids.ts"
import * as Limits from "../../domain/Limits.ts"
import type { PeerRefused } from "../../domain/peer/Errors.ts"
import * as PeerMessages from "../../domain/peer/PeerMessages.ts"
import { Redial } from "../../domain/peer/Redial.ts"
import { SendQueue } from "../../domain/peer/SendQueue.ts"
import type { Message } from "../../domain/raft/Message.ts"
import type { NodeSettings } from "../../services/node/NodeConfig.ts"
import type { Connection, Peer } from "../../services/peer/Transport.ts"
import * as MonotonicClock from "../MonotonicClock.ts"
import * as Silence from "../socket/Silence.ts"
import * as Dial from "./Dial.ts"
import type { PeerSocket } from "./Socket.ts"

const noMessages = PeerMessages.encode([])

/** What a sender works with. */
export interface Parts extends Dial.Manners {
  readonly settings: NodeSettings
  readonly unreachable: () => void
  /** What has come from the peer in this opening of its, if that speaks in every beat. */
  readonly heard: (openingId: OpeningId) => number | undefined
  /** Nothing comes any more: what it has dialled is as dead as what was dialled here. */
  readonly fellSilent: () => void
  /** Told once for each new reason. */
  readonly refused: (refusal: PeerRefused) => void
  /** Told when a peer that was connected cannot be reached, and when it can be again. */
  readonly isReached: (isReached: boolean) => void
}

/** Mutable: one per peer. */
export class PeerSender {
  readonly peer: Peer
  private readonly parts: Parts
  private readonly queue: SendQueue
  /** Greeted and welcome. */
  private socket: PeerSocket | undefined = undefined
  /** Where the peer serves clients, according to its last greeting. */
  endpoint: string | undefined = undefined
  private refusal: PeerRefused | undefined = undefined
  /** It has left that address: for longer than it takes to start again, nobody was there. */
  hasLeft = false
  private awaySinceMillis: number | undefined = undefined
  /** As was told; `undefined` before it was connected. */
  private wasReached: boolean | undefined = undefined
  /** The peer has not taken what was sent last. */
  private isBlocked = false
  private drainedCount = 0
  private bytesSentBefore = 0

  constructor(peer: Peer, parts: Parts) {
    this.peer = peer
    this.parts = parts
    const { peerQueueBytesMax: bytesMax, peerQueueCountMax: countMax } = parts.settings
    this.queue = new SendQueue({ bytesMax, countMax, frameBytesMax: Limits.mebibyte })
  }

  /** A message to a peer that is not connected is lost at once. */
  send(messages: ReadonlyArray<Message>): void {
    for (const message of messages) this.queue.add(message)
    if (this.socket === undefined) this.queue.clear()
    else this.flush()
  }

  connection(): Omit<Connection, "bytesReceived"> {
    return {
      peer: this.peer.id,
      isConnected: this.socket !== undefined,
      endpoint: this.endpoint,
      refusal: this.refusal,
      bytesSent: this.bytesSentBefore + (this.socket?.bytesSent ?? 0),
      messagesDropped: this.queue.dropped
    }
  }

  /** Dials again and again; never ends by itself. */
  get run(): Effect.Effect<never> {
    const redial = new Redial(this.parts.settings.peerBackoffMillis)
    return Effect.forever(
      Effect.gen({ self: this }, function* () {
        const startedAt = yield* MonotonicClock.nowMillis
        const ended = yield* Effect.result(Effect.scoped(this.session))
        if (Result.isFailure(ended) && ended.failure._tag === "PeerConnectionFailure") {
          this.notThere(yield* MonotonicClock.nowMillis)
        } else this.awaySinceMillis = undefined
        if (Result.isFailure(ended) && ended.failure._tag === "PeerRefused") {
          this.refusal = ended.failure
          this.parts.refused(ended.failure)
        }
        this.parts.unreachable()
        const lastedMillis = (yield* MonotonicClock.nowMillis) - startedAt
        const isWelcomed = Result.isSuccess(ended)
        const pauseMillis = redial.pauseAfter({ isWelcomed, lastedMillis })
        yield* Effect.sleep(pauseMillis * (0.5 + (yield* Random.next) / 2))
      })
    )
  }

  /** One connection, from dialling to its end. */
  private get session(): Effect.Effect<void, Dial.DialFailure, Scope.Scope> {
    const { peerConnectTimeoutMillis } = this.parts.settings
    return Effect.gen({ self: this }, function* () {
      const { node, socket } = yield* Dial.greeted("hello", this.peer, this.parts).pipe(
        Dial.inTime(this.peer.address, peerConnectTimeoutMillis)
      )
      this.endpoint = node.endpoint === "" ? undefined : node.endpoint
      yield* Effect.acquireRelease(
        Effect.sync(() => this.connected(socket)),
        () => Effect.sync(() => this.disconnected(socket))
      )
      yield* Effect.forkScoped(this.beat(socket))
      yield* Effect.raceFirst(socket.closed, this.silence(node.openingId))
    })
  }

  private notThere(atMillis: number): void {
    this.awaySinceMillis ??= atMillis
    this.hasLeft = atMillis - this.awaySinceMillis >= 2 * this.parts.settings.peerStallMillis
    if (this.wasReached === true) this.reached(false)
  }

  private reached(isReached: boolean): void {
    if (this.wasReached !== undefined) this.parts.isReached(isReached)
    this.wasReached = isReached
  }

  private connected(socket: PeerSocket): void {
    if (this.wasReached !== true) this.reached(true)
    this.socket = socket
    this.refusal = undefined
    this.hasLeft = false
    this.awaySinceMillis = undefined
    this.isBlocked = false
    socket.onDrained = () => {
      this.isBlocked = false
      this.drainedCount += 1
      this.flush()
    }
    // The other direction has a connection of its own: nothing more comes on this one.
    socket.onFrame = () => socket.destroy()
  }

  private disconnected(socket: PeerSocket): void {
    this.bytesSentBefore += socket.bytesSent
    this.socket = undefined
    this.queue.clear()
  }

  /**
   * Says at once, and in every beat, that this node is there; releases that do not do so find no message in
   * it.
   */
  private beat(socket: PeerSocket): Effect.Effect<never> {
    const say = Effect.sync(() => {
      if (!this.isBlocked) this.isBlocked = !socket.send("messages", noMessages)
    })
    const pause = Effect.sleep(this.parts.settings.peerStallMillis / Silence.beats)
    return Effect.forever(Effect.andThen(say, pause))
  }

  /** Returns when the peer says nothing any more, or, if it never promised to, takes nothing. */
  private silence(openingId: OpeningId): Effect.Effect<void> {
    const signs = () =>
      this.parts.heard(openingId) ?? (this.isBlocked ? this.drainedCount : undefined)
    return Effect.andThen(
      Silence.of(signs, this.parts.settings.peerStallMillis),
      Effect.sync(this.parts.fellSilent)
    )
  }

  private flush(): void {
    const { socket } = this
    if (socket === undefined) return
    while (!this.isBlocked && !this.queue.isEmpty) {
      this.isBlocked = !socket.send("messages", PeerMessages.encode(this.queue.takeFrame()))
    }
  }
}
