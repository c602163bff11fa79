/**
 * The current peers of one transport, their connections in both directions, and the receiver of their
 * messages.
 *
 * Besides the configured peers, the table holds *newcomers*. A newcomer is a member that joined recently, and
 * is not in this node's configuration yet. This node exchanges messages with a newcomer while the newcomer
 * keeps its connection open. The newcomer is dropped when that connection closes.
 *
 * By accepting newcomers, a node can catch up after a long time offline, or before it has any configuration.
 * A removed member is never accepted again.
 * Proof: `test/contracts/Transport.ts`, `test/layers/replication/peer/TransportSocket.test.ts`.
 */
import * as Endpoint from "../../../domain/Endpoint.ts"
import type { MemberId, Pin } from "../../../domain/Ids.ts"
import type { PeerRefused } from "../../../domain/replication/peer/Errors.ts"
import type * as Handshake from "../../../domain/replication/peer/Handshake.ts"
import { LifeSigns } from "../../../domain/replication/peer/LifeSigns.ts"
import type { Connection, Known, Peer, Receiver } from "../../../services/replication/Transport.ts"
import type { PeerSender } from "./Sender.ts"
import type { PeerSocket } from "./Socket.ts"

/** A fibre that dials one peer. */
export interface RunningSender {
  readonly sender: PeerSender
  readonly stop: () => void
}

interface Entry extends RunningSender {
  /** The greeting of a newcomer, kept so that it can be checked again; `undefined` for a configured peer. */
  readonly newcomer: Handshake.Greeting | undefined
}

/** Closes a connection once its requests are answered (`OpenRequests`). */
type Retire = () => void

/** An accepted peer that is not in this node's configuration yet. */
export interface Newcomer {
  readonly greeting: Handshake.Greeting
  readonly pin: Pin | undefined
}

/**
 * The maximum number of connected newcomers. It is high enough even if the leader and the candidates of an
 * election are all newcomers.
 */
const newcomersMax = 8

/**
 * An unconfirmed newcomer gets its own entry in `reportedRefusals` only while that map has fewer entries than
 * this. After that, such newcomers use the entry that all unknown nodes share.
 */
const reportedPeersMax = 64

/** Formats an address so that `localhost` and its numeric form compare equal. */
const textOf = (address: Endpoint.Endpoint): string => Endpoint.format(Endpoint.toBind(address))

const isSame = (a: Peer, b: Peer): boolean =>
  a.nodeName === b.nodeName &&
  a.incarnation === b.incarnation &&
  a.pin === b.pin &&
  Endpoint.format(a.address) === Endpoint.format(b.address)

/** Each transport has its own table, which holds mutable state. */
export class PeerTable {
  receiver: Receiver | undefined = undefined
  private readonly start: (peer: Peer) => RunningSender
  private readonly entries = new Map<MemberId, Entry>()
  private readonly inbound = new Map<MemberId, PeerSocket>()
  /** For each inbound connection, sends the peer vouchers for its new key. */
  private readonly vouchers = new WeakMap<PeerSocket, (pin?: Pin) => void>()
  private readonly receivedBefore = new Map<MemberId, number>()
  private readonly signs = new Map<MemberId, LifeSigns>()
  /**
   * For each peer, the reasons for refusal that were already logged, so that each reason is logged once. All
   * unknown nodes share the map key `undefined`, because they could otherwise fill the map with false ids.
   */
  private readonly reportedRefusals = new Map<MemberId | undefined, Set<PeerRefused["reason"]>>()
  /** The connections on which each peer sends requests to this node. */
  private readonly requestSockets = new Map<MemberId, Map<PeerSocket, Retire>>()
  /** The new address of each authenticated member whose greeting announced that it has moved. */
  private readonly newAddresses = new Map<MemberId, Endpoint.Endpoint>()
  private nextMemberId: number | undefined = undefined
  /** Whether the members' keys are pinned, as far as this node knows. */
  isPinned = false

  constructor(start: (peer: Peer) => RunningSender) {
    this.start = start
  }

  /**
   * Whether this node can already decide to accept or refuse the member's greeting. The result is false in
   * two cases:
   * - This node has no member list yet.
   * - The member has a pin, but connected in plaintext, as a lagging member does.
   *
   * If the result is false, the caller of this method closes the connection without an answer. A real member
   * redials, and an impostor learns nothing.
   */
  isReadyFor(id: MemberId, { pin }: PeerSocket): boolean {
    const isLagging = pin === undefined && this.peerOf(id)?.pin !== undefined
    return this.nextMemberId !== undefined && !isLagging
  }

  /**
   * Whether the address in a member's greeting differs from the member's recorded address. If so, the member
   * may have moved, or the greeting may come from a clone while the real member still runs at the old
   * address. The greeting is therefore refused until the leader has recorded the new address.
   */
  isElsewhere({ address, incarnation, memberId }: Handshake.Node, { pin }: PeerSocket): boolean {
    const peer = this.peerOf(memberId)
    const reachedAt = Endpoint.parse(address)
    const isMember = peer?.pin !== undefined && peer.pin === pin && peer.incarnation === incarnation
    if (!isMember || reachedAt === undefined) return false
    const isSameAddress = textOf(reachedAt) === textOf(peer.address)
    if (isSameAddress) this.newAddresses.delete(memberId)
    else this.newAddresses.set(memberId, reachedAt)
    return !isSameAddress
  }

  get peerCount(): number {
    return this.entries.size
  }

  peerOf(id: MemberId): Peer | undefined {
    return this.entries.get(id)?.sender.peer
  }

  senderOf(id: MemberId): PeerSender | undefined {
    return this.entries.get(id)?.sender
  }

  /** Whether the peer's inbound connection uses TLS with a proven key. */
  isSecret(id: MemberId): boolean {
    return this.inbound.get(id)?.pin !== undefined
  }

  isNewer(id: MemberId): boolean {
    return this.isAfterKnown(id) && this.newcomers().length < newcomersMax
  }

  /** Whether the id could belong to a newcomer: it is higher than every member id that this node knows of. */
  isAfterKnown(id: MemberId): boolean {
    return this.nextMemberId !== undefined && id >= this.nextMemberId
  }

  /** Returns the peer as configured on this node, or `undefined` for a newcomer. */
  rowOf(id: MemberId): Peer | undefined {
    const entry = this.entries.get(id)
    return entry?.newcomer === undefined ? entry?.sender.peer : undefined
  }

  /** Returns the pins of the configured peers, without newcomers. */
  pins(): ReadonlyArray<Pin> {
    return [...this.entries.keys()].flatMap((id) => this.rowOf(id)?.pin ?? [])
  }

  /** Returns the peers that have a pin. Only these peers can be asked about a newcomer. */
  pinnedMembers(): ReadonlyArray<MemberId> {
    return [...this.entries].flatMap(([id, { sender }]) => (sender.peer.pin ? [id] : []))
  }

  newcomers(): ReadonlyArray<Newcomer> {
    return [...this.entries.values()].flatMap(({ newcomer: greeting, sender }) =>
      greeting === undefined ? [] : [{ greeting, pin: sender.peer.pin }]
    )
  }

  setPeers(peers: ReadonlyArray<Peer>, { isPinned = false, nextMemberId }: Known): void {
    const byId = new Map(peers.map((peer) => [peer.id, peer]))
    this.nextMemberId = nextMemberId
    this.isPinned = isPinned
    for (const [id, entry] of this.entries) {
      const peer = byId.get(id)
      const isStillNewer = peer === undefined && entry.newcomer !== undefined && id >= nextMemberId
      if (isStillNewer) continue
      const previous = entry.sender.peer
      if (peer === undefined || !isSame({ ...peer, pin: previous.pin }, previous)) this.remove(id)
      else if (peer.pin !== previous.pin) this.changeKey(peer, entry)
      else if (entry.newcomer !== undefined) {
        this.entries.set(id, { ...entry, newcomer: undefined })
        // The newcomer is now a configured peer. Close its connection, so that it reconnects and receives
        // this node's voucher in the new handshake.
        if (isPinned) this.hangUp(id)
      }
    }
    for (const peer of peers) {
      if (this.entries.has(peer.id)) continue
      this.entries.set(peer.id, { ...this.start(peer), newcomer: undefined })
    }
  }

  /**
   * Keeps each connection on which the peer has proven its new key. The other connections could belong to
   * anyone who holds the old key, so they end.
   */
  private changeKey(peer: Peer, entry: Entry): void {
    const { id, pin } = peer
    const running = entry.sender.changeKey(peer) ? entry : this.redial(peer, entry)
    this.entries.set(id, { ...running, newcomer: undefined })
    const inbound = this.inbound.get(id)
    if (inbound?.hasProven(pin) === true) this.vouchers.get(inbound)?.(pin)
    else inbound?.destroy()
    for (const [socket, retire] of this.requestSockets.get(id) ?? []) {
      if (!socket.hasProven(pin)) retire()
    }
    this.reportedRefusals.delete(id)
    this.newAddresses.delete(id)
  }

  /**
   * Redials a peer whose key has changed. The new sender keeps the peer's client endpoint. Otherwise, an
   * access file that is created before the peer reconnects would omit the peer.
   */
  private redial(peer: Peer, { sender, stop }: Entry): RunningSender {
    stop()
    const running = this.start(peer)
    running.sender.endpoint = sender.endpoint
    return running
  }

  /** Proves this node's newest key on every connection for Raft messages. */
  proveKey(prove: (socket: PeerSocket) => void): void {
    for (const socket of this.inbound.values()) prove(socket)
    for (const { sender } of this.entries.values()) sender.proveKey()
  }

  /** Registers an inbound connection, and closes any older connection from the same peer. */
  admit(greeting: Handshake.Greeting, socket: PeerSocket, vouch: (pin?: Pin) => void): void {
    const { address, incarnation, memberId, nodeName } = greeting.node
    this.inbound.get(memberId)?.destroy()
    this.inbound.set(memberId, socket)
    this.vouchers.set(socket, vouch)
    this.reportedRefusals.delete(memberId)
    const reachedAt = Endpoint.parse(address)
    if (reachedAt === undefined) return
    const peer = { id: memberId, nodeName, incarnation, address: reachedAt, pin: socket.pin }
    const entry = this.entries.get(memberId)
    const isKept = entry?.newcomer === undefined || isSame(peer, entry.sender.peer)
    if (entry !== undefined && isKept) return
    entry?.stop()
    this.entries.set(memberId, { ...this.start(peer), newcomer: greeting })
  }

  /** Returns the signs of life for the peer's new inbound connection. */
  newSigns(peer: MemberId, tickMillis: number): LifeSigns {
    const signs = new LifeSigns(tickMillis, this.signs.get(peer))
    if (this.entries.has(peer)) this.signs.set(peer, signs)
    return signs
  }

  /** Returns how many bytes the peer has sent. */
  heard(peer: MemberId): number {
    return this.receivedOf(peer, this.inbound.get(peer))
  }

  /** Closes the peer's inbound connection. The peer then dials again. */
  hangUp(peer: MemberId): void {
    this.inbound.get(peer)?.destroy()
  }

  /**
   * Registers a connection on which the peer sends requests. Returns a function that unregisters it.
   * `retire` is called when the peer's key changes, unless the peer has proven the new key here.
   */
  requests(peer: MemberId, socket: PeerSocket, retire: Retire): () => void {
    const sockets = this.requestSockets.get(peer) ?? new Map()
    this.requestSockets.set(peer, sockets.set(socket, retire))
    return () => void sockets.delete(socket)
  }

  leave(peer: MemberId, socket: PeerSocket): void {
    const isPeer = this.entries.has(peer)
    if (isPeer) this.receivedBefore.set(peer, this.receivedOf(peer, socket))
    if (this.inbound.get(peer) !== socket) return
    this.inbound.delete(peer)
    if (this.entries.get(peer)?.newcomer !== undefined) this.remove(peer)
  }

  /** Returns true the first time that a peer is refused for this reason. */
  isNews({ memberId, reason }: PeerRefused): boolean {
    // Unknown nodes share one entry in `reportedRefusals`, because their ids could be false. A newcomer that
    // is refused as `notConfirmed` has proven its id with a voucher, so it gets its own entry.
    const isVouched = reason === "notConfirmed" && this.reportedRefusals.size < reportedPeersMax
    const isKnown = this.entries.has(memberId as MemberId)
    const peer = isKnown || isVouched ? (memberId as MemberId) : undefined
    const reasons = this.reportedRefusals.get(peer) ?? new Set()
    const isNews = !reasons.has(reason)
    this.reportedRefusals.set(peer, reasons.add(reason))
    return isNews
  }

  connections(): ReadonlyArray<Connection> {
    return [...this.entries].map(([peer, { sender }]) => ({
      ...sender.connection(),
      movedTo: sender.hasLeft ? this.newAddresses.get(peer) : undefined,
      announcedPin: this.inbound.get(peer)?.announcedPin,
      bytesReceived: this.receivedOf(peer, this.inbound.get(peer))
    }))
  }

  private receivedOf(peer: MemberId, socket: PeerSocket | undefined): number {
    return (this.receivedBefore.get(peer) ?? 0) + (socket?.bytesReceived ?? 0)
  }

  /** Drops a peer that was removed or has changed, and closes its connections. */
  remove(peer: MemberId): void {
    this.entries.get(peer)?.stop()
    this.entries.delete(peer)
    this.inbound.get(peer)?.destroy()
    for (const socket of this.requestSockets.get(peer)?.keys() ?? []) socket.destroy()
    this.requestSockets.delete(peer)
    this.reportedRefusals.delete(peer)
    this.receivedBefore.delete(peer)
    this.signs.delete(peer)
    this.newAddresses.delete(peer)
  }
}
