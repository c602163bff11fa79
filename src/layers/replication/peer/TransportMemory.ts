/**
 * The in-memory version of the socket transport. It sends over a {@link MemoryNetwork}.
 *
 * Proof: `test/layers/replication/peer/TransportMemory.test.ts`.
 */
import * as Deferred from "effect/Deferred"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Fiber from "effect/Fiber"
import * as FiberSet from "effect/FiberSet"
import * as Layer from "effect/Layer"
import * as Option from "effect/Option"
import * as Stream from "effect/Stream"
import type { MemberId, Pin } from "../../../domain/Ids.ts"
import { invariant } from "../../../domain/Invariant.ts"
import type { MembershipVerdict } from "../../../domain/membership/members/MembershipVerdict.ts"
import { SnapshotTransferFailure } from "../../../domain/replication/peer/Errors.ts"
import * as Handshake from "../../../domain/replication/peer/Handshake.ts"
import type { InstallSnapshot, Message } from "../../../domain/replication/raft/Message.ts"
import { Boot } from "../../../services/node/Boot.ts"
import { NodeConfig } from "../../../services/node/NodeConfig.ts"
import {
  type Known,
  type Peer,
  type Receiver,
  Transport
} from "../../../services/replication/Transport.ts"
import { NodeIdentity } from "../../../services/storage/NodeIdentity.ts"
import type { Caller, MemoryNetwork, Proof, Station } from "./MemoryNetwork.ts"
import { TransferSlots } from "./Transfer.ts"

const make = Effect.fnUntraced(function* ({ network }: { readonly network: MemoryNetwork }) {
  const opening = yield* Boot
  const { snapshotTransfersMax } = yield* NodeConfig
  const identity = Option.getOrUndefined(yield* Effect.serviceOption(NodeIdentity))
  const fibres = yield* FiberSet.make<void, unknown>()
  const fork = yield* FiberSet.runtime(fibres)<never>()
  const slots = new TransferSlots(snapshotTransfersMax)
  const caller = callerOf(opening, identity)
  const knownPeers = new KnownPeers(caller)
  let station: Station | undefined
  let droppedCount = 0
  yield* Effect.addFinalizer(() =>
    Effect.sync(() => station !== undefined && network.leave(station))
  )

  const deliver = (message: Message) => {
    if (!network.deliver(message)) station?.receiver.unreachable(message.to)
  }
  const send = (message: Message) => {
    const delays = knownPeers.has(message.to) ? network.fate(message) : []
    if (delays.length === 0) droppedCount += 1
    for (const millis of delays) {
      const delay = millis === 0 ? Effect.yieldNow : Effect.sleep(millis)
      fork(Effect.map(delay, () => deliver(message)))
    }
  }
  const sendSnapshot = <E>(message: InstallSnapshot, bytes: Stream.Stream<Uint8Array, E>) =>
    Effect.gen(function* () {
      const { to: peer } = message
      if (!knownPeers.has(peer))
        return yield* new SnapshotTransferFailure({ peer, reason: "notAPeer" })
      yield* slots.take(peer)
      const destination = network.stationOf(message)
      if (destination === undefined) {
        return yield* new SnapshotTransferFailure({ peer, reason: "unreachable" })
      }
      const piece = Effect.mapError(
        Effect.suspend(() => network.piece(message)),
        (reason) => new SnapshotTransferFailure({ peer, reason })
      )
      const outgoing = Stream.tap(bytes, () => piece)
      yield* carrySnapshot(message, outgoing, destination)
    }).pipe(Effect.scoped)

  return Transport.of({
    send: (messages) => messages.forEach(send),
    attach: (receiver) => {
      invariant(station === undefined, "a receiver is attached only once")
      const takeIn = makeTakeIn(receiver, (install) => fork(install))
      station = {
        caller,
        receiver,
        takeIn,
        hears: (...args) => knownPeers.hears(...args),
        standingOf: (...args) => knownPeers.standingOf(...args),
        vouchesFor: (...args) => knownPeers.vouchesFor(...args)
      }
      network.join(station)
    },
    setPeers: (peers, configuration) => knownPeers.set(peers, configuration),
    sendSnapshot,
    connections: () =>
      knownPeers.ids().map((peer) => ({
        peer,
        isConnected: network.isConnected(opening.memberId, peer),
        endpoint: undefined,
        refusal: undefined,
        announcedPin: network.callerOf(peer)?.newestPin,
        bytesSent: 0,
        bytesReceived: 0,
        messagesDropped: droppedCount
      }))
  })
})

/** Builds this node's identity. Its addresses are empty, because a memory network routes by member id. */
export const callerOf = (
  { bootCount, clusterId, groupId, incarnation, memberId, nodeName, openingId }: Boot["Service"],
  identity: NodeIdentity["Service"] | undefined
): Caller => {
  const node = { memberId, nodeName, incarnation, bootCount, openingId, endpoint: "", address: "" }
  return {
    clusterId,
    groupId,
    node,
    get pin() {
      return identity?.pin
    },
    get otherPin() {
      return identity?.other?.pin
    },
    get newestPin() {
      return identity?.sealing?.newestPin() ?? identity?.pin
    }
  }
}

/** The peers whose messages this node accepts. Mutable: one per transport. */
class KnownPeers {
  private readonly own: Caller
  private peers: ReadonlyMap<MemberId, Peer> = new Map()
  private nextMemberId = Number.POSITIVE_INFINITY
  private isPinned = false
  /**
   * The pins of the newcomers that were accepted since the member list last changed. This node also trusts
   * the vouchers that they sign.
   */
  private readonly newcomers = new Set<Pin>()

  constructor(own: Caller) {
    this.own = own
  }

  set(peers: ReadonlyArray<Peer>, { isPinned = false, nextMemberId }: Known): void {
    this.peers = new Map(peers.map((peer) => [peer.id, peer]))
    this.nextMemberId = nextMemberId
    this.isPinned = isPinned
    this.newcomers.clear()
  }

  ids(): ReadonlyArray<MemberId> {
    return [...this.peers.keys()]
  }

  has(id: MemberId): boolean {
    return this.peers.has(id) || id >= this.nextMemberId
  }

  hears(...[caller, proof, seenOf]: Parameters<Station["hears"]>): boolean {
    const { clusterId, groupId, node, pin } = caller
    const { memberId } = this.own.node
    const local: Handshake.Local = {
      clusterId: this.own.clusterId,
      groupId: this.own.groupId,
      memberId,
      seenOf,
      memberOf: (id) => this.peers.get(id),
      isNewer: (id) => id >= this.nextMemberId,
      newcomerRefusal: () => this.newcomerRefusal(pin, proof)
    }
    const greeting = { clusterId, groupId, node, to: memberId }
    if (Handshake.refusalOf(greeting, local, pin) !== undefined) return false
    if (pin !== undefined && !this.peers.has(node.memberId)) this.newcomers.add(pin)
    return true
  }

  private newcomerRefusal(shown: Pin | undefined, { isMember, signers }: Proof) {
    if (!this.isPinned) return undefined
    const signerPins = [
      ...this.newcomers,
      ...[...this.peers.values()].flatMap(({ pin }) => pin ?? [])
    ]
    if (shown === undefined || !signerPins.some((pin) => signers.has(pin))) return "notVouched"
    const isConfirmed = this.newcomers.has(shown) || isMember([...this.peers.keys()])
    return isConfirmed ? undefined : "notConfirmed"
  }

  standingOf(id: MemberId, shown: Pin): MembershipVerdict {
    if (id >= this.nextMemberId) return "unknown"
    const peer = this.peers.get(id)
    if (peer === undefined) return "removed"
    return peer.pin === shown ? "member" : "unknown"
  }

  vouchesFor(from: MemberId, shown: Pin | undefined): boolean {
    return shown !== undefined && this.peers.get(from)?.pin === shown
  }
}

/** Streams a snapshot to the receiver. If one side fails, the other side sees a broken connection. */
const carrySnapshot = Effect.fnUntraced(function* <E>(
  message: InstallSnapshot,
  bytes: Stream.Stream<Uint8Array, E>,
  destination: Station
) {
  const broken = new SnapshotTransferFailure({ peer: message.from, reason: "broken" })
  const sourceFailure = Deferred.makeUnsafe<never, E>()
  const disconnect = Deferred.makeUnsafe<never, SnapshotTransferFailure>()
  const source = Stream.catchCause(bytes, (cause) =>
    Stream.fromEffect(Effect.andThen(Deferred.failCause(sourceFailure, cause), Effect.fail(broken)))
  )
  // Make each read of the stream fail once the sender disconnects. `Stream.interruptWhen` would be simpler,
  // but it can hang.
  const incoming = Stream.transformPull(source, (pull) =>
    Effect.succeed(Effect.raceFirst(pull, Deferred.await(disconnect)))
  )
  const preferSourceFailure = (
    failure: SnapshotTransferFailure
  ): Effect.Effect<never, E | SnapshotTransferFailure> =>
    Deferred.isDoneUnsafe(sourceFailure) ? Deferred.await(sourceFailure) : Effect.fail(failure)
  yield* destination
    .takeIn(message, incoming)
    .pipe(
      Effect.catch(preferSourceFailure),
      Effect.raceFirst(Deferred.await(sourceFailure)),
      Effect.ensuring(Deferred.fail(disconnect, broken))
    )
})

/**
 * Builds the function that receives a snapshot. The installation runs in a fibre of the receiver's transport,
 * so that the sender cannot interrupt it.
 */
const makeTakeIn =
  (
    { snapshot }: Receiver,
    fork: (install: Effect.Effect<void, unknown>) => Fiber.Fiber<void, unknown>
  ): Station["takeIn"] =>
  (message, bytes) =>
    Effect.gen(function* () {
      const { to: peer } = message
      if (snapshot === undefined) {
        return yield* new SnapshotTransferFailure({ peer, reason: "unreachable" })
      }
      const exit = yield* Fiber.await(fork(snapshot(message, bytes)))
      if (Exit.isSuccess(exit)) return
      const reason = Exit.hasInterrupts(exit) ? "broken" : "receiverFailed"
      return yield* new SnapshotTransferFailure({ peer, reason })
    })

/** Provides `Transport` on a memory network. The node's identity comes from `Boot`. */
export const layer = (options: {
  readonly network: MemoryNetwork
}): Layer.Layer<Transport, never, NodeConfig | Boot> => Layer.effect(Transport, make(options))
