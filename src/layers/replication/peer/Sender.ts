/**
 * Manages the outbound connection to one peer. This module dials the peer, sends a greeting, and then sends
 * the messages that are queued for the peer (SPEC §9).
 *
 * Messages are sent only after the node that answered has identified itself as the expected member. A caller
 * never waits for a peer, and a dead peer does not make memory grow. Proof: `test/contracts/Transport.ts`,
 * `test/layers/replication/peer/TransportSocket.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Queue from "effect/Queue"
import * as Random from "effect/Random"
import * as Result from "effect/Result"
import type * as Scope from "effect/Scope"
import type { Pin } from "../../../domain/Ids.ts"
import * as Limits from "../../../domain/Limits.ts"
import type { PeerRefused } from "../../../domain/replication/peer/Errors.ts"
import * as Handshake from "../../../domain/replication/peer/Handshake.ts"
import * as PeerMessages from "../../../domain/replication/peer/PeerMessages.ts"
import { Redial } from "../../../domain/replication/peer/Redial.ts"
import { SendQueue } from "../../../domain/replication/peer/SendQueue.ts"
import type { Message } from "../../../domain/replication/raft/Message.ts"
import type { NodeSettings } from "../../../services/node/NodeConfig.ts"
import type { Connection, Peer } from "../../../services/replication/Transport.ts"
import * as MonotonicClock from "../../base/runtime/MonotonicClock.ts"
import * as IdleTimeout from "../../base/socket/IdleTimeout.ts"
import * as Dial from "./Dial.ts"
import type { ReleaseCheck } from "./ReleaseCheck.ts"
import type { PeerSocket } from "./Socket.ts"

const noMessages = PeerMessages.encode([])

/** The dependencies of a sender. */
export interface Parts extends Dial.Manners {
  readonly settings: NodeSettings
  readonly unreachable: () => void
  /** Returns how many bytes the peer has sent. */
  readonly heard: () => number
  /** Closes the inbound connection of a peer that has fallen silent, or is too old. */
  readonly hangUp: () => void
  readonly checkRelease: ReleaseCheck["run"]
  /** Stores the vouchers of a welcome. `signer` is the peer's pin. */
  readonly keepVouchers: (welcome: Handshake.Greeting, signer?: Pin) => Effect.Effect<void>
  /** Called for every refusal. The callee filters out repetitions. */
  readonly refused: (refusal: PeerRefused) => void
  /** Called when a connected peer becomes unreachable, and when that peer is reachable again. */
  readonly isReached: (isReached: boolean) => void
}

/** Each peer has its own sender, which holds mutable state. */
export class PeerSender {
  peer: Peer
  private readonly parts: Parts
  private readonly queue: SendQueue
  /** Set while there is a connection whose handshake has succeeded. */
  private socket: PeerSocket | undefined = undefined
  /** Where the peer serves clients, according to its last greeting. */
  endpoint: string | undefined = undefined
  private refusal: PeerRefused | undefined = undefined
  /**
   * True if nothing has answered at the peer's address for `2 * peerStallMillis`. A peer that is only
   * restarting should answer sooner.
   */
  hasLeft = false
  /** True from a dial that has failed, or was refused, until the next connection. */
  hasDialFailed = false
  private awaySinceMillis: number | undefined = undefined
  /** The last known reachability; `undefined` before the first connection. */
  private wasReached: boolean | undefined = undefined
  /** The socket's write buffer is full. */
  private isBlocked = false
  private bytesSentBefore = 0

  constructor(peer: Peer, parts: Parts) {
    this.peer = peer
    this.parts = parts
    const { peerQueueBytesMax: bytesMax, peerQueueCountMax: countMax } = parts.settings
    this.queue = new SendQueue({ bytesMax, countMax, frameBytesMax: Limits.mebibyte })
  }

  /** Queues the messages and sends them. If the peer is disconnected, the messages are dropped. */
  send(messages: ReadonlyArray<Message>): void {
    for (const message of messages) this.queue.add(message)
    if (this.socket === undefined) this.queue.clear()
    else this.flush()
  }

  /** Switches to the peer's new pin if the peer has proven that key. Returns false otherwise. */
  changeKey(peer: Peer): boolean {
    if (this.socket?.hasProven(peer.pin) !== true) return false
    this.peer = peer
    return true
  }

  /** Proves this node's newest key to the peer, if it is connected. */
  proveKey(): void {
    if (this.socket !== undefined) this.parts.proveKey(this.socket)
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

  /** Keeps the peer connected, and redials after every disconnect. Runs until interrupted. */
  get run(): Effect.Effect<never> {
    const redial = new Redial(this.parts.settings.peerBackoffMillis)
    return Effect.forever(
      Effect.gen({ self: this }, function* () {
        const startedAt = yield* MonotonicClock.nowMillis
        const outcome = yield* Effect.result(Effect.scoped(this.session))
        this.hasDialFailed = Result.isFailure(outcome)
        if (Result.isFailure(outcome) && outcome.failure._tag === "PeerConnectionFailure") {
          this.onUnreachable(yield* MonotonicClock.nowMillis)
        } else this.awaySinceMillis = undefined
        if (Result.isFailure(outcome) && outcome.failure._tag === "PeerRefused") {
          this.refusal = outcome.failure
          this.parts.refused(outcome.failure)
        }
        this.parts.unreachable()
        const lastedMillis = (yield* MonotonicClock.nowMillis) - startedAt
        const isWelcomed = Result.isSuccess(outcome)
        const pauseMillis = redial.pauseAfter({ isWelcomed, lastedMillis })
        yield* Effect.sleep(pauseMillis * (0.5 + (yield* Random.next) / 2))
      })
    )
  }

  /** Runs one connection, from dialling until it closes. */
  private get session(): Effect.Effect<void, Dial.DialFailure, Scope.Scope> {
    const { peerConnectTimeoutMillis } = this.parts.settings
    return Effect.gen({ self: this }, function* () {
      const { address, node, socket } = yield* Dial.greeted(
        "hello",
        this.peer,
        this.parts,
        peerConnectTimeoutMillis
      )
      this.endpoint = node.endpoint === "" ? undefined : node.endpoint
      const welcomes = yield* Queue.sliding<Handshake.Greeting>(1)
      // The peer repeats its welcome, with new vouchers, when it has recorded this node's new key. Any other
      // frame from the peer is a protocol error.
      socket.onFrame = ({ body, type }) => {
        const welcome = type === "welcome" && socket.isSecure ? Handshake.decode(body) : undefined
        if (welcome === undefined || Result.isFailure(welcome)) socket.destroy()
        else Queue.offerUnsafe(welcomes, welcome.success)
      }
      yield* Effect.tapError(this.parts.checkRelease({ ...this.peer, address }, node), () =>
        Effect.sync(this.parts.hangUp)
      )
      yield* Effect.acquireRelease(
        Effect.sync(() => this.onConnected(socket)),
        () => Effect.sync(() => this.onDisconnected(socket))
      )
      const keepVouchers = Effect.flatMap(Queue.take(welcomes), (welcome) =>
        this.parts.keepVouchers(welcome, this.peer.pin)
      )
      yield* Effect.raceAllFirst([
        this.beat(socket),
        Effect.forever(keepVouchers),
        socket.closed,
        this.awaitSilence()
      ])
    })
  }

  private onUnreachable(atMillis: number): void {
    this.awaySinceMillis ??= atMillis
    this.hasLeft = atMillis - this.awaySinceMillis >= 2 * this.parts.settings.peerStallMillis
    if (this.wasReached === true) this.setReached(false)
  }

  private setReached(isReached: boolean): void {
    if (this.wasReached !== undefined) this.parts.isReached(isReached)
    this.wasReached = isReached
  }

  private onConnected(socket: PeerSocket): void {
    if (this.wasReached !== true) this.setReached(true)
    this.socket = socket
    this.refusal = undefined
    this.hasLeft = false
    this.hasDialFailed = false
    this.awaySinceMillis = undefined
    this.isBlocked = false
    socket.onDrained = () => {
      this.isBlocked = false
      this.flush()
    }
    // This node may have generated a key during the handshake.
    this.proveKey()
  }

  private onDisconnected(socket: PeerSocket): void {
    this.bytesSentBefore += socket.bytesSent
    this.socket = undefined
    this.queue.clear()
  }

  /** Sends a keep-alive, which is an empty `messages` frame, at once and then at a fixed interval. */
  private beat(socket: PeerSocket): Effect.Effect<never> {
    const sendKeepAlive = Effect.sync(() => {
      if (!this.isBlocked) this.isBlocked = !socket.send("messages", noMessages)
    })
    const pause = Effect.sleep(this.parts.settings.peerStallMillis / IdleTimeout.beats)
    return Effect.forever(Effect.andThen(sendKeepAlive, pause))
  }

  /** Waits until the peer has sent nothing, not even a keep-alive, for about `peerStallMillis`. */
  private awaitSilence(): Effect.Effect<void> {
    return Effect.andThen(
      IdleTimeout.of(this.parts.heard, this.parts.settings.peerStallMillis),
      Effect.sync(this.parts.hangUp)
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
