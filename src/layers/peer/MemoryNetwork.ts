/**
 * The network of nodes in one process: what the memory transports send over.
 *
 * It outlives them, so that a node can be opened again. A test says what becomes of each message: lost,
 * late, or delivered more than once; and of each piece of a snapshot: late, or the connection breaks.
 * Deterministic: time is Effect's clock, and no chance of its own.
 * Proof: `test/contracts/Transport.ts`, `test/contracts/MemberChallenge.ts`.
 */
import * as Effect from "effect/Effect"
import type * as Scope from "effect/Scope"
import type * as Stream from "effect/Stream"
import type { CapabilityAnswer } from "../../domain/capability/CapabilityAnswer.ts"
import type { Challenge } from "../../domain/capability/Challenge.ts"
import type { UnreachableDetail } from "../../domain/capability/Reason.ts"
import type { ClusterId, GroupId, Incarnation, MemberId, NodeName, Pin } from "../../domain/Ids.ts"
import * as Standing from "../../domain/members/Standing.ts"
import type { SnapshotTransferFailure } from "../../domain/peer/Errors.ts"
import * as Handshake from "../../domain/peer/Handshake.ts"
import type { InstallSnapshot, Message } from "../../domain/raft/Message.ts"
import type { Capability } from "../../services/encryption/Capability.ts"
import type { Receiver } from "../../services/peer/Transport.ts"

/** How a node greets others, and the key that it shows. */
export interface Caller {
  readonly clusterId: ClusterId
  readonly groupId: GroupId
  readonly node: Handshake.Node
  readonly pin: Pin | undefined
}

/** What speaks for a caller that the receiver does not know as a peer. */
export interface Proof {
  readonly signers: ReadonlySet<Pin>
  /** Do members that the receiver knows confirm the caller? */
  readonly isMember: (known: ReadonlyArray<MemberId>) => boolean
}

/** A node on the network. */
export interface Station {
  readonly caller: Caller
  readonly receiver: Receiver
  /** Does it accept messages of the caller? `seenOf`: the openings that it remembers. */
  readonly hears: (caller: Caller, proof: Proof, seenOf: Handshake.Local["seenOf"]) => boolean
  /** What it answers when it is asked about a newcomer. */
  readonly standingOf: (id: MemberId, shown: Pin) => Standing.Standing
  /** Does it sign for the sender, because it knows its key? */
  readonly vouchesFor: (from: MemberId, shown: Pin | undefined) => boolean
  /** Takes a snapshot in; ends when it is installed, or is not. */
  readonly takeIn: (
    message: InstallSnapshot,
    bytes: Stream.Stream<Uint8Array, SnapshotTransferFailure>
  ) => Effect.Effect<void, SnapshotTransferFailure>
}

/** Who asks whom. */
export interface Exchange {
  readonly from: NodeName
  readonly to: NodeName
}

export class MemoryNetwork {
  /** After how many milliseconds a message arrives, once for each number; none: it is lost. */
  fate: (message: Message) => ReadonlyArray<number> = () => [0]
  /** How a question gets to a node, and its answer back: at once. */
  exchange = <A>(_: Exchange, answer: Effect.Effect<A>): Effect.Effect<A> => answer
  /** How a piece of a snapshot gets there: at once. If that fails, the connection is broken. */
  piece = (_: InstallSnapshot): Effect.Effect<void, "broken"> => Effect.void
  /** Can the first ask the second? Always, if both are there. */
  reaches = (_from: MemberId, _to: MemberId): boolean => true
  /** Does the operator of a node accept a newcomer that no member confirms? */
  accepts = (_newcomer: MemberId): boolean => true
  private readonly stations = new Map<MemberId, Station>()
  /** The newest opening of each node that has ever joined. */
  private readonly callers = new Map<MemberId, Caller>()
  /** By member: the newest opening that it has seen of each directory, as it keeps it itself. */
  private readonly openings = new Map<MemberId, Map<Incarnation, Handshake.SeenOpening>>()
  /** Who has signed for their keys, as they keep it themselves. */
  private readonly signers = new Map<MemberId, Set<Pin>>()
  /** By name, as a node has it also before it is a member. */
  private readonly answering = new Map<NodeName, Capability["Service"]>()

  join(station: Station): void {
    const { memberId } = station.caller.node
    this.stations.set(memberId, station)
    this.callers.set(memberId, station.caller)
  }

  leave(station: Station): void {
    const { memberId } = station.caller.node
    if (this.stations.get(memberId) === station) this.stations.delete(memberId)
  }

  /** The node that the sender reaches where the receiver is to be. */
  stationAt({ to }: Pick<Message, "from" | "to">): Station | undefined {
    return this.stations.get(to)
  }

  /** How this member has greeted others last. */
  callerOf(id: MemberId): Caller | undefined {
    return this.callers.get(id)
  }

  /** The receiver, if it and the sender accept each other. `caller`: a node that says to be the sender. */
  stationOf(
    { from, to }: Pick<Message, "from" | "to">,
    caller: Caller | undefined = this.callerOf(from)
  ): Station | undefined {
    const station = this.stationAt({ from, to })
    if (station === undefined || caller === undefined) return undefined
    const { node } = station.caller
    if (Handshake.isRolledBack(node, this.seenOf(from, node.incarnation))) return undefined
    const { pin } = caller
    const isMember = (known: ReadonlyArray<MemberId>) =>
      pin !== undefined && this.isConfirmed({ from, to }, pin, known)
    const proof = { signers: this.signersOf(from, pin), isMember }
    const hears = station.hears(caller, proof, (incarnation) => this.seenOf(to, incarnation))
    return hears ? station : undefined
  }

  /** The newest opening of this directory that the member remembers. */
  seenOf(member: MemberId, incarnation: Incarnation): Handshake.SeenOpening | undefined {
    return this.openings.get(member)?.get(incarnation)
  }

  private remember(member: MemberId, { bootCount, incarnation, openingId }: Handshake.Node): void {
    const seen = this.openings.get(member) ?? new Map<Incarnation, Handshake.SeenOpening>()
    this.openings.set(member, seen.set(incarnation, { bootCount, openingId }))
  }

  /** As members answer the receiver that asks them about the sender; without an answer its operator does. */
  isConfirmed(
    { from, to }: Pick<Message, "from" | "to">,
    shown: Pin,
    known: ReadonlyArray<MemberId>
  ): boolean {
    const answers = known
      .filter((member) => this.reaches(to, member))
      .map((member) => this.stations.get(member)?.standingOf(from, shown))
    const agreed = Standing.agreed(answers)
    return agreed === undefined ? this.accepts(from) : agreed === "member"
  }

  /** What is signed for a key is of no use to who has another one. */
  signersOf(from: MemberId, shown: Pin | undefined): ReadonlySet<Pin> {
    const isIts = shown !== undefined && shown === this.callerOf(from)?.pin
    return (isIts ? this.signers.get(from) : undefined) ?? new Set()
  }

  private vouched(station: Station, from: MemberId, shown: Pin | undefined): void {
    const signer = station.caller.pin
    if (signer === undefined || !station.vouchesFor(from, shown)) return
    this.signers.set(from, (this.signers.get(from) ?? new Set()).add(signer))
  }

  /** False if the receiver is not there, or one of the two refuses the other. */
  deliver(message: Message, caller: Caller | undefined = this.callerOf(message.from)): boolean {
    const station = this.stationOf(message, caller)
    if (station === undefined || caller === undefined) return false
    this.remember(message.to, caller.node)
    this.remember(message.from, station.caller.node)
    this.vouched(station, message.from, caller.pin)
    station.receiver.message(message)
    return true
  }

  /** The node of this name is asked from here on, until the scope closes. */
  answers(
    name: NodeName,
    capability: Capability["Service"]
  ): Effect.Effect<void, never, Scope.Scope> {
    return Effect.acquireRelease(
      Effect.sync(() => void this.answering.set(name, capability)),
      () =>
        Effect.sync(() => {
          if (this.answering.get(name) === capability) this.answering.delete(name)
        })
    )
  }

  /** What the node answers; fails if there is none. */
  challenge(
    exchange: Exchange,
    challenge: Challenge
  ): Effect.Effect<CapabilityAnswer, UnreachableDetail> {
    return Effect.suspend((): Effect.Effect<CapabilityAnswer, UnreachableDetail> => {
      const capability = this.answering.get(exchange.to)
      if (capability === undefined) return Effect.fail("noConnection")
      return this.exchange(exchange, capability.answer(challenge))
    })
  }
}
