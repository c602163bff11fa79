/**
 * Carries Raft messages and snapshots between this node and its peers (SPEC §9, §15, §16).
 *
 * Messages may be lost, duplicated or reordered. They are never altered, and the sender named in a message is
 * always its real sender. Sending never waits for a peer: a message that does not fit the peer's bounded
 * queue is dropped, and Raft recovers from the loss. Each snapshot has its own connection.
 * Proof: `test/contracts/Transport.ts`, `test/contracts/SnapshotTransfer.ts`.
 */
import * as Context from "effect/Context"
import type * as Effect from "effect/Effect"
import type * as Stream from "effect/Stream"
import type { Endpoint } from "../../domain/Endpoint.ts"
import type { Incarnation, MemberId, NodeName, Pin } from "../../domain/Ids.ts"
import type { PeerRefused, SnapshotTransferFailure } from "../../domain/replication/peer/Errors.ts"
import type { InstallSnapshot, Message } from "../../domain/replication/raft/Message.ts"

/** Another member and its peer address. */
export interface Peer {
  readonly id: MemberId
  readonly nodeName: NodeName
  /**
   * The id of the peer's data directory, or `undefined` if not known yet. Once this id is known, the peer is
   * refused if it presents a different id.
   */
  readonly incarnation: Incarnation | undefined
  readonly address: Endpoint
  /**
   * The hash of the public key that the peer must authenticate with. The field is `undefined` if the members'
   * keys are not pinned.
   */
  readonly pin?: Pin | undefined
}

/**
 * Handles incoming messages and snapshots. The callbacks are synchronous and can be called from any fiber.
 */
export interface Receiver {
  readonly message: (message: Message) => void
  /** Reports that the latest messages to this member were probably lost. */
  readonly unreachable: (peer: MemberId) => void
  /**
   * Receives a snapshot as a stream of pieces of any size, with backpressure on the sender. The sender sees
   * success only if this effect succeeds. If the effect or the stream fails, the sender sees a failure. The
   * effect is interrupted when the transport closes. Without this callback, no snapshot is accepted.
   */
  readonly snapshot?: (
    message: InstallSnapshot,
    bytes: Stream.Stream<Uint8Array, SnapshotTransferFailure>
  ) => Effect.Effect<void, unknown>
  /** Passes this node's state to `send`, for a member that rebuilds its own. A damaged node sends nothing. */
  readonly donate?: (
    to: MemberId,
    send: Transport["Service"]["sendSnapshot"]
  ) => Effect.Effect<void>
}

/** What the transport must know about the cluster's membership, besides the list of peers. */
export interface Known {
  /** The id that the next new member will get, according to this node's configuration. */
  readonly nextMemberId: MemberId
  /**
   * Whether the members' public keys are pinned. If so, an unknown node that claims to have joined recently
   * must present a voucher: a member's signature for that node's key.
   */
  readonly isPinned?: boolean
}

/** The state of the connection to a peer. */
export interface Connection {
  readonly peer: MemberId
  readonly isConnected: boolean
  /** `HOST:PORT` at which the peer serves clients, as announced in its last handshake. */
  readonly endpoint: string | undefined
  /** Why the last attempt to connect failed, if either side refused the other. */
  readonly refusal: PeerRefused | undefined
  /**
   * The peer's new address. The field is set only if the peer has announced that address, and the old address
   * has been unreachable for some time.
   */
  readonly movedTo?: Endpoint | undefined
  /**
   * The pin of the peer's newest key, as the peer claims on its connection to this node. The field is
   * `undefined` without such a connection.
   */
  readonly announcedPin?: Pin | undefined
  /** This counter and the next two cover the time since the transport opened. */
  readonly bytesSent: number
  readonly bytesReceived: number
  readonly messagesDropped: number
}

export class Transport extends Context.Service<
  Transport,
  {
    /** Queues a batch synchronously. Messages for the same peer keep their order. */
    readonly send: (messages: ReadonlyArray<Message>) => void
    /** Registers the receiver of incoming messages. Called once, before any message can arrive. */
    readonly attach: (receiver: Receiver) => void
    /**
     * Replaces the set of peers, and closes the connections to all other nodes except newcomers.
     *
     * A newcomer is a member that joined too recently to be in `peers`: its member id is `nextMemberId` or
     * higher. A newcomer may stay connected, and this node then exchanges messages with it until the
     * connection closes.
     */
    readonly setPeers: (peers: ReadonlyArray<Peer>, configuration: Known) => void
    /**
     * Sends `InstallSnapshot` and the snapshot to the message's recipient. Reads `bytes` only as fast as the
     * connection can send them. Succeeds once the peer has installed the snapshot. Interruption aborts the
     * transfer.
     */
    readonly sendSnapshot: <E>(
      message: InstallSnapshot,
      bytes: Stream.Stream<Uint8Array, E>
    ) => Effect.Effect<void, E | SnapshotTransferFailure>
    /** Proves this node's new key to every connected peer. Call it as soon as the key is on disk. */
    readonly announceKey?: () => void
    readonly connections: () => ReadonlyArray<Connection>
  }
>()("sealog/Transport") {}
