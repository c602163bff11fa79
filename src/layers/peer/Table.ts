/**
 * The peers of one transport as they are now: who may be heard, the connections each way, and who takes
 * what arrives.
 *
 * Beside the peers it is told of it has *newcomers*: members that were added after this node's
 * configuration was made. They are heard and answered while they keep their connection; this is how a
 * node that was away long, or has no configuration yet, catches up. What must never happen here: a
 * removed member that is heard again, a newcomer that outlives its connection.
 * Proof: `test/contracts/Transport.ts`, `test/layers/peer/TransportSocket.test.ts`.
 */
import * as Endpoint from "../../domain/Endpoint.ts"
import type { MemberId, OpeningId, Pin } from "../../domain/Ids.ts"
import type { PeerRefused } from "../../domain/peer/Errors.ts"
import type * as Handshake from "../../domain/peer/Handshake.ts"
import type { Connection, Known, Peer, Receiver } from "../../services/peer/Transport.ts"
import type { PeerSender } from "./Sender.ts"
import type { PeerSocket } from "./Socket.ts"

/** A fibre that dials one peer. */
export interface RunningSender {
  readonly sender: PeerSender
  readonly stop: () => void
}

interface Entry extends RunningSender {
  /** Of a newcomer: how it has greeted, to be judged by it again. */
  readonly newcomer: Handshake.Greeting | undefined
}

/** One that is heard, and not known by a row. */
export interface Newcomer {
  readonly greeting: Handshake.Greeting
  readonly pin: Pin | undefined
}

/** More are not heard: a leader, and the candidates of an election. */
const newcomersMax = 8

/** Peers of which refusals are remembered, beside those with rows. */
const toldMax = 64
/** For requests that a member has made behind a key that is replaced. Whoever has stolen it has as long. */
const answersMillisMax = 2_000

/** However the loopback address is spelled. */
const textOf = (address: Endpoint.Endpoint): string => Endpoint.format(Endpoint.toBind(address))

const isSame = (a: Peer, b: Peer): boolean =>
  a.nodeName === b.nodeName &&
  a.incarnation === b.incarnation &&
  a.pin === b.pin &&
  Endpoint.format(a.address) === Endpoint.format(b.address)

/** Mutable: one per transport. */
export class PeerTable {
  receiver: Receiver | undefined = undefined
  private readonly start: (peer: Peer) => RunningSender
  private readonly entries = new Map<MemberId, Entry>()
  private readonly inbound = new Map<MemberId, PeerSocket>()
  private readonly receivedBefore = new Map<MemberId, number>()
  /** Openings of peers that say in every beat that they are there. */
  private readonly beating = new Map<MemberId, OpeningId>()
  /** Strangers are one, under `undefined`: they choose their ids. */
  private readonly told = new Map<MemberId | undefined, Set<PeerRefused["reason"]>>()
  /** Connections on which they hand requests to this node. */
  private readonly requesting = new Map<MemberId, Set<PeerSocket>>()
  /** Where members with a key are that are not where their rows say. */
  private readonly moving = new Map<MemberId, Endpoint.Endpoint>()
  private nextMemberId: number | undefined = undefined
  /** Do members have pins, as far as this node knows? */
  isPinned = false

  constructor(start: (peer: Peer) => RunningSender) {
    this.start = start
  }

  /**
   * Can who greets as this member be judged yet? Not before this node knows its members, nor one in clear
   * that has yet to apply what gave it a pin. Both dial again, the second behind its key; a stranger learns
   * nothing.
   */
  isReadyFor(id: MemberId, { pin }: PeerSocket): boolean {
    const isLagging = pin === undefined && this.peerOf(id)?.pin !== undefined
    return this.nextMemberId !== undefined && !isLagging
  }

  /**
   * Does a member greet from elsewhere than its row says? It may be a copy of one that runs, so nobody
   * hears it before its row has changed, which is for the leader to propose.
   */
  isElsewhere({ address, incarnation, memberId }: Handshake.Node, { pin }: PeerSocket): boolean {
    const known = this.peerOf(memberId)
    const reachedAt = Endpoint.parse(address)
    const isIt = known?.pin !== undefined && known.pin === pin && known.incarnation === incarnation
    if (!isIt || reachedAt === undefined) return false
    const isThere = textOf(reachedAt) === textOf(known.address)
    if (isThere) this.moving.delete(memberId)
    else this.moving.set(memberId, reachedAt)
    return !isThere
  }

  peerOf(id: MemberId): Peer | undefined {
    return this.entries.get(id)?.sender.peer
  }

  senderOf(id: MemberId): PeerSender | undefined {
    return this.entries.get(id)?.sender
  }

  /** Does it send here behind a key of its own? */
  isSecret(id: MemberId): boolean {
    return this.inbound.get(id)?.pin !== undefined
  }

  isNewer(id: MemberId): boolean {
    return this.isAfterKnown(id) && this.newcomers().length < newcomersMax
  }

  /** Was this id not given yet when this node's configuration was made? */
  isAfterKnown(id: MemberId): boolean {
    return this.nextMemberId !== undefined && id >= this.nextMemberId
  }

  /** As this node has applied it; of a newcomer there is none. */
  rowOf(id: MemberId): Peer | undefined {
    const entry = this.entries.get(id)
    return entry?.newcomer === undefined ? entry?.sender.peer : undefined
  }

  /** Of those that this node knows by their rows. */
  pins(): ReadonlyArray<Pin> {
    const known = [...this.entries.values()].filter(({ newcomer }) => newcomer === undefined)
    return known.flatMap(({ sender }) => sender.peer.pin ?? [])
  }

  /** Members that can be asked: this node knows their keys. */
  pinnedMembers(): ReadonlyArray<MemberId> {
    return [...this.entries].flatMap(([id, { sender }]) => (sender.peer.pin ? [id] : []))
  }

  newcomers(): ReadonlyArray<Newcomer> {
    return [...this.entries.values()].flatMap(({ newcomer: greeting, sender }) =>
      greeting === undefined ? [] : [{ greeting, pin: sender.peer.pin }]
    )
  }

  setPeers(wanted: ReadonlyArray<Peer>, { isPinned = false, nextMemberId }: Known): void {
    const byId = new Map(wanted.map((peer) => [peer.id, peer]))
    this.nextMemberId = nextMemberId
    this.isPinned = isPinned
    for (const [id, entry] of this.entries) {
      const peer = byId.get(id)
      const isStillNewer = peer === undefined && entry.newcomer !== undefined && id >= nextMemberId
      if (isStillNewer) continue
      const before = entry.sender.peer
      if (peer === undefined || !isSame({ ...peer, pin: before.pin }, before)) this.remove(id)
      else if (peer.pin !== before.pin) this.changeKey(peer, entry.sender.endpoint)
      else if (entry.newcomer !== undefined) {
        this.entries.set(id, { ...entry, newcomer: undefined })
        // It greets again, and is given what speaks for it elsewhere.
        if (isPinned) this.hangUp(id)
      }
    }
    for (const peer of wanted) {
      if (this.entries.has(peer.id)) continue
      this.entries.set(peer.id, { ...this.start(peer), newcomer: undefined })
    }
  }

  /** Dials the peer again. It keeps its client endpoint, or a new access file would leave it out. */
  private changeKey(peer: Peer, endpoint: string | undefined): void {
    this.remove(peer.id, true)
    const running = this.start(peer)
    running.sender.endpoint = endpoint
    this.entries.set(peer.id, { ...running, newcomer: undefined })
  }

  /** The newest connection of a peer counts: an older one is a leftover. */
  admit(greeting: Handshake.Greeting, socket: PeerSocket): void {
    const { address, incarnation, memberId, nodeName } = greeting.node
    this.inbound.get(memberId)?.destroy()
    this.inbound.set(memberId, socket)
    this.told.delete(memberId)
    const reachedAt = Endpoint.parse(address)
    if (reachedAt === undefined) return
    const peer = { id: memberId, nodeName, incarnation, address: reachedAt, pin: socket.pin }
    const entry = this.entries.get(memberId)
    const isKept = entry?.newcomer === undefined || isSame(peer, entry.sender.peer)
    if (entry !== undefined && isKept) return
    entry?.stop()
    this.entries.set(memberId, { ...this.start(peer), newcomer: greeting })
  }

  /** The peer has said that it is there, which releases do that say it in every beat. */
  beats({ memberId, openingId }: Handshake.Node): void {
    if (this.entries.has(memberId)) this.beating.set(memberId, openingId)
  }

  /** Bytes that have come from the peer; `undefined` if this opening of it may be silent. */
  heard(peer: MemberId, openingId: OpeningId): number | undefined {
    const isBeating = this.beating.get(peer) === openingId
    return isBeating ? this.receivedOf(peer, this.inbound.get(peer)) : undefined
  }

  /** Closes what the peer has dialled; it dials again. */
  hangUp(peer: MemberId): void {
    this.inbound.get(peer)?.destroy()
  }

  /** It has requests; answers what is to be called when they are over. */
  requests(peer: MemberId, socket: PeerSocket): () => void {
    const sockets = this.requesting.get(peer) ?? new Set()
    this.requesting.set(peer, sockets.add(socket))
    return () => void sockets.delete(socket)
  }

  leave(peer: MemberId, socket: PeerSocket): void {
    const isPeer = this.entries.has(peer)
    if (isPeer) this.receivedBefore.set(peer, this.receivedOf(peer, socket))
    if (this.inbound.get(peer) !== socket) return
    this.inbound.delete(peer)
    if (this.entries.get(peer)?.newcomer !== undefined) this.remove(peer)
  }

  /** Is this the first refusal of the peer for this reason? */
  isNews({ memberId, reason }: PeerRefused): boolean {
    // A member has signed for this id, so it counts for itself.
    const isNamed = reason === "notConfirmed" && this.told.size < toldMax
    const isKnown = this.entries.has(memberId as MemberId)
    const peer = isKnown || isNamed ? (memberId as MemberId) : undefined
    const told = this.told.get(peer) ?? new Set()
    const isNews = !told.has(reason)
    this.told.set(peer, told.add(reason))
    return isNews
  }

  connections(): ReadonlyArray<Connection> {
    return [...this.entries].map(([peer, { sender }]) => ({
      ...sender.connection(),
      movedTo: sender.hasLeft ? this.moving.get(peer) : undefined,
      bytesReceived: this.receivedOf(peer, this.inbound.get(peer))
    }))
  }

  private receivedOf(peer: MemberId, socket: PeerSocket | undefined): number {
    return (this.receivedBefore.get(peer) ?? 0) + (socket?.bytesReceived ?? 0)
  }

  /**
   * Of a peer that is no longer one, or that is another one now. If it only has a new key, what it has asked
   * for may still be answered: a write that is cut off may or may not have happened.
   */
  remove(peer: MemberId, hasNewKey = false): void {
    this.entries.get(peer)?.stop()
    this.entries.delete(peer)
    this.inbound.get(peer)?.destroy()
    for (const socket of this.requesting.get(peer) ?? []) {
      if (hasNewKey) setTimeout(() => socket.destroy(), answersMillisMax).unref()
      else socket.destroy()
    }
    this.requesting.delete(peer)
    this.told.delete(peer)
    this.receivedBefore.delete(peer)
    this.beating.delete(peer)
    this.moving.delete(peer)
  }
}
