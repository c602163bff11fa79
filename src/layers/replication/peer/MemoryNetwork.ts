/**
 * The in-process network that connects the memory transports.
 *
 * The network outlives the transports, so a node can be reopened. A test decides whether each message is
 * lost, delayed or duplicated, and whether each snapshot piece is delayed or breaks the connection. The
 * network is deterministic: it uses Effect's clock and has no randomness of its own.
 * Proof: `test/contracts/Transport.ts`, `test/contracts/MemberChallenge.ts`.
 */
import * as Effect from "effect/Effect"
import type * as Scope from "effect/Scope"
import type * as Stream from "effect/Stream"
import type { CapabilityAnswer } from "../../../domain/encryption/capability/CapabilityAnswer.ts"
import type { Challenge } from "../../../domain/encryption/capability/Challenge.ts"
import type { UnreachableDetail } from "../../../domain/encryption/capability/Reason.ts"
import type {
  ClusterId,
  GroupId,
  Incarnation,
  MemberId,
  NodeName,
  Pin
} from "../../../domain/Ids.ts"
import * as MembershipVerdict from "../../../domain/membership/members/MembershipVerdict.ts"
import type { SnapshotTransferFailure } from "../../../domain/replication/peer/Errors.ts"
import * as Handshake from "../../../domain/replication/peer/Handshake.ts"
import type { InstallSnapshot, Message } from "../../../domain/replication/raft/Message.ts"
import type { Capability } from "../../../services/encryption/Capability.ts"
import type { Receiver } from "../../../services/replication/Transport.ts"

/** The identity that a node sends in its greeting, and the node's key fingerprint (pin). */
export interface Caller {
  readonly clusterId: ClusterId
  readonly groupId: GroupId
  readonly node: Handshake.Node
  readonly pin: Pin | undefined
  /** The pin of the node's second key, which it holds during and after a change of its key. */
  readonly otherPin?: Pin | undefined
  /** The pin that the node announces to its peers. */
  readonly newestPin?: Pin | undefined
}

/** A node presents its second key if a peer refuses the first. */
const pinsOf = ({ otherPin, pin }: Caller): ReadonlyArray<Pin | undefined> =>
  otherPin === undefined ? [pin] : [pin, otherPin]

/** Evidence that a caller is a member, for a receiver whose member list does not include the caller yet. */
export interface Proof {
  readonly signers: ReadonlySet<Pin>
  /** Asks `members` whether the caller is a member. Returns true if they confirm the membership. */
  readonly isMember: (members: ReadonlyArray<MemberId>) => boolean
}

/** A node on the network. */
export interface Station {
  readonly caller: Caller
  readonly receiver: Receiver
  /**
   * Whether the node accepts the caller's messages. `seenOf` looks up the boot count and `OpeningId` that the
   * node has stored for the caller's data directory.
   */
  readonly hears: (caller: Caller, proof: Proof, seenOf: Handshake.Local["seenOf"]) => boolean
  /** Returns what this node knows about the membership of the newcomer `id`. */
  readonly standingOf: (id: MemberId, shown: Pin) => MembershipVerdict.MembershipVerdict
  /** Whether this node vouches for the sender by signing the sender's key. A node signs only known keys. */
  readonly vouchesFor: (from: MemberId, shown: Pin | undefined) => boolean
  /** Receives a snapshot. Ends when the installation has succeeded or failed. */
  readonly takeIn: (
    message: InstallSnapshot,
    bytes: Stream.Stream<Uint8Array, SnapshotTransferFailure>
  ) => Effect.Effect<void, SnapshotTransferFailure>
}

/** The names of the node that sends a challenge and of the node that answers it. */
export interface Exchange {
  readonly from: NodeName
  readonly to: NodeName
}

export class MemoryNetwork {
  /**
   * Decides how often and when a message is delivered, as a list of delays in milliseconds. `[0]` delivers it
   * once without delay, `[]` drops it, and two delays duplicate it.
   */
  fate: (message: Message) => ReadonlyArray<number> = () => [0]
  /** A hook around each capability challenge, with which a test can delay the answer. */
  exchange = <A>(_: Exchange, answer: Effect.Effect<A>): Effect.Effect<A> => answer
  /**
   * A hook that runs for each snapshot piece. A test can delay the piece, or break the connection by failing.
   */
  piece = (_: InstallSnapshot): Effect.Effect<void, "broken"> => Effect.void
  /** Whether member `_from` can reach member `_to` to ask about a newcomer. By default it can. */
  reaches = (_from: MemberId, _to: MemberId): boolean => true
  /** Whether member `_from` has a connection to member `_to`. By default it has. */
  isConnected = (_from: MemberId, _to: MemberId): boolean => true
  /** Simulates `member accept`: whether the operator accepts a newcomer that no member could confirm. */
  accepts = (_newcomer: MemberId): boolean => true
  private readonly stations = new Map<MemberId, Station>()
  /** The identity with which each node last joined. It is kept after the node has left the network. */
  private readonly callers = new Map<MemberId, Caller>()
  /**
   * Simulates what each member stores on disk: the latest boot count and `OpeningId` of each peer directory.
   */
  private readonly openings = new Map<MemberId, Map<Incarnation, Handshake.SeenOpening>>()
  /**
   * Simulates each member's `PEER-KEYS` file: the fingerprints of the peers that have signed the member's
   * key.
   */
  private readonly signers = new Map<MemberId, Set<Pin>>()
  /**
   * Each node's `Capability` service. Keyed by name, because a node answers challenges before it has an id.
   */
  private readonly capabilities = new Map<NodeName, Capability["Service"]>()

  join(station: Station): void {
    const { memberId } = station.caller.node
    this.stations.set(memberId, station)
    this.callers.set(memberId, station.caller)
  }

  leave(station: Station): void {
    const { memberId } = station.caller.node
    if (this.stations.get(memberId) === station) this.stations.delete(memberId)
  }

  /** Returns the node with the member id `to`, without simulating the handshake. */
  stationAt({ to }: Pick<Message, "from" | "to">): Station | undefined {
    return this.stations.get(to)
  }

  /** Returns the identity with which this member last joined the network. */
  callerOf(id: MemberId): Caller | undefined {
    return this.callers.get(id)
  }

  /**
   * Simulates the handshake, and returns the receiving node if both sides accept each other. `caller` is the
   * identity that the sender presents.
   */
  stationOf(
    { from, to }: Pick<Message, "from" | "to">,
    caller: Caller | undefined = this.callerOf(from)
  ): Station | undefined {
    const station = this.stationAt({ from, to })
    if (station === undefined || caller === undefined) return undefined
    const { node } = station.caller
    if (Handshake.isRolledBack(node, this.seenOf(from, node.incarnation))) return undefined
    const isAccepted = pinsOf(caller).some((pin) => {
      const isMember = (members: ReadonlyArray<MemberId>) =>
        pin !== undefined && this.isConfirmed({ from, to }, pin, members)
      const proof = { signers: this.signersOf(from, pin), isMember }
      return station.hears({ ...caller, pin }, proof, (incarnation) => this.seenOf(to, incarnation))
    })
    return isAccepted ? station : undefined
  }

  /** Returns the latest boot count and `OpeningId` that `member` has stored for a peer's data directory. */
  seenOf(member: MemberId, incarnation: Incarnation): Handshake.SeenOpening | undefined {
    return this.openings.get(member)?.get(incarnation)
  }

  private remember(member: MemberId, { bootCount, incarnation, openingId }: Handshake.Node): void {
    const openings = this.openings.get(member) ?? new Map<Incarnation, Handshake.SeenOpening>()
    this.openings.set(member, openings.set(incarnation, { bootCount, openingId }))
  }

  /** Asks `members` whether the sender is still a member. If none of them answers, `accepts` decides. */
  isConfirmed(
    { from, to }: Pick<Message, "from" | "to">,
    shown: Pin,
    members: ReadonlyArray<MemberId>
  ): boolean {
    const answers = members
      .filter((member) => this.reaches(to, member))
      .map((member) => this.stations.get(member)?.standingOf(from, shown))
    const standing = MembershipVerdict.agreed(answers)
    return standing === undefined ? this.accepts(from) : standing === "member"
  }

  /**
   * Returns the pins of the peers that vouched for `from`. The set is empty unless `shown` is that member's
   * own pin.
   */
  signersOf(from: MemberId, shown: Pin | undefined): ReadonlySet<Pin> {
    const caller = this.callerOf(from)
    const isOwnKey = shown !== undefined && caller !== undefined && pinsOf(caller).includes(shown)
    return (isOwnKey ? this.signers.get(from) : undefined) ?? new Set()
  }

  private recordVoucher(station: Station, from: MemberId, shown: Pin | undefined): void {
    if (!station.vouchesFor(from, shown)) return
    const signers = this.signers.get(from) ?? new Set()
    for (const signer of pinsOf(station.caller)) if (signer !== undefined) signers.add(signer)
    this.signers.set(from, signers)
  }

  /** Returns false if the receiver is absent, or if either side refuses the other. */
  deliver(message: Message, caller: Caller | undefined = this.callerOf(message.from)): boolean {
    const station = this.stationOf(message, caller)
    if (station === undefined || caller === undefined) return false
    this.remember(message.to, caller.node)
    this.remember(message.from, station.caller.node)
    this.recordVoucher(station, message.from, caller.pin)
    station.receiver.message(message)
    return true
  }

  /** Until the scope closes, `capability` answers the challenges that are sent to the node called `name`. */
  answers(
    name: NodeName,
    capability: Capability["Service"]
  ): Effect.Effect<void, never, Scope.Scope> {
    return Effect.acquireRelease(
      Effect.sync(() => void this.capabilities.set(name, capability)),
      () =>
        Effect.sync(() => {
          if (this.capabilities.get(name) === capability) this.capabilities.delete(name)
        })
    )
  }

  /** Returns the node's answer. Fails with `noConnection` if no node has that name. */
  challenge(
    exchange: Exchange,
    challenge: Challenge
  ): Effect.Effect<CapabilityAnswer, UnreachableDetail> {
    return Effect.suspend((): Effect.Effect<CapabilityAnswer, UnreachableDetail> => {
      const capability = this.capabilities.get(exchange.to)
      if (capability === undefined) return Effect.fail("noConnection")
      return this.exchange(exchange, capability.answer(challenge))
    })
  }
}
