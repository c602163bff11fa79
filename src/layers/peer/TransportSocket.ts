/**
 * The transport over TCP: every member listens, and dials each of the others (SPEC §9, §16).
 *
 * One connection for each direction, so that neither waits for the other, and one for each snapshot.
 * What must never happen: a node heard that is not the member it says it is, a peer let in before its
 * opening is kept durably, a slow or dead peer, or a snapshot, that another one notices.
 * Proof: `test/layers/peer/TransportSocket.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import * as Layer from "effect/Layer"
import * as Option from "effect/Option"
import type * as Stream from "effect/Stream"
import type { ListenFailure } from "../../domain/api/Errors.ts"
import type * as Endpoint from "../../domain/Endpoint.ts"
import { invariant } from "../../domain/Invariant.ts"
import { SnapshotTransferFailure } from "../../domain/peer/Errors.ts"
import type { InstallSnapshot, Message } from "../../domain/raft/Message.ts"
import type { Introductions } from "../../services/admission/Introductions.ts"
import { Opening } from "../../services/admission/Opening.ts"
import { PeerOpenings } from "../../services/admission/PeerOpenings.ts"
import { NodeConfig } from "../../services/node/NodeConfig.ts"
import { type Peer, type Receiver, Transport } from "../../services/peer/Transport.ts"
import { Telemetry } from "../../services/telemetry/Telemetry.ts"
import { PeerRequests } from "../socket/PeerRequests.ts"
import * as PeerMetrics from "../telemetry/PeerMetrics.ts"
import * as Accept from "./Accept.ts"
import * as Dial from "./Dial.ts"
import * as PeerIdentity from "./Identity.ts"
import * as Listener from "./Listener.ts"
import { PeerSender } from "./Sender.ts"
import { PeerTable, type RunningSender } from "./Table.ts"
import * as Transfer from "./Transfer.ts"

export interface Options {
  /** Where this node listens; port 0 takes any. */
  readonly listen: Endpoint.Endpoint
  /** What they are told, if that is another address. */
  readonly reachedAt?: Endpoint.Endpoint | undefined
  /** `HOST:PORT` at which this node serves clients, if it does; no peer is greeted before it is known. */
  readonly clientEndpoint: Effect.Effect<string | undefined>
}

const make = Effect.fnUntraced(function* (options: Options) {
  const { clientEndpoint } = options
  const openings = yield* PeerOpenings
  const identity: PeerIdentity.PeerIdentity = yield* PeerIdentity.make({
    clientEndpoint,
    table: () => table
  })
  const startSender = yield* makeStartSender(identity, () => table)
  const table = new PeerTable(startSender)
  const accept = yield* Accept.make(table, identity)
  const address = yield* Listener.listen(options.listen, accept)
  identity.reachedAt(options.reachedAt ?? address)
  const sendSnapshot = yield* makeSendSnapshot(table, identity)
  yield* reachesForRequests(table, identity)

  const send = (messages: ReadonlyArray<Message>) => {
    const byPeer = Map.groupBy(messages, ({ to }) => to)
    for (const [to, ofPeer] of byPeer) table.senderOf(to)?.send(ofPeer)
  }
  const attach = (receiver: Receiver) => {
    invariant(table.receiver === undefined, "one receiver takes what arrives")
    table.receiver = receiver
  }
  const transport = Transport.of({
    send,
    attach,
    setPeers: (peers, known) => {
      const incarnations = peers.flatMap(({ incarnation }) => incarnation ?? [])
      openings.know({ incarnations: new Set(incarnations), ...known })
      table.setPeers(peers.flatMap(identity.trust.pinned), known)
      identity.trust.judgeAgain(known.nextMemberId)
    },
    sendSnapshot,
    connections: () => table.connections()
  })
  return { address, transport }
})

/** A fibre that dials one peer for as long as it is one. */
const makeStartSender = Effect.fnUntraced(function* (
  identity: PeerIdentity.PeerIdentity,
  table: () => PeerTable
) {
  const settings = yield* NodeConfig
  const { report } = yield* Telemetry
  const { groupId, nodeName: node } = yield* Opening
  const context = yield* Effect.context<never>()
  const running = new Set<Fiber.Fiber<never>>()
  yield* Effect.addFinalizer(() => Fiber.interruptAll(running))
  return (peer: Peer): RunningSender => {
    const sender = new PeerSender(peer, {
      ...identity,
      settings,
      unreachable: () => table().receiver?.unreachable(peer.id),
      heard: (openingId) => table().heard(peer.id, openingId),
      fellSilent: () => table().hangUp(peer.id),
      isReached: (isReached) =>
        report({
          _tag: isReached ? "PeerReached" : "PeerAway",
          ...{ peer: peer.id, name: peer.nodeName }
        })
    })
    const labels = { node, group: String(groupId) }
    const connection = () =>
      table()
        .connections()
        .find((known) => known.peer === peer.id)
    const watched = Effect.andThen(PeerMetrics.register(peer, connection, labels), sender.run)
    const fibre = Effect.runForkWith(context)(Effect.scoped(watched))
    running.add(fibre)
    const stop = () => {
      running.delete(fibre)
      fibre.interruptUnsafe()
    }
    return { sender, stop }
  }
})

/** Snapshots go beside the messages; what is wrong with one is Raft's to make good. */
const makeSendSnapshot = Effect.fnUntraced(function* (
  table: PeerTable,
  identity: PeerIdentity.PeerIdentity
) {
  const { peerConnectTimeoutMillis, peerStallMillis, snapshotTransfersMax } = yield* NodeConfig
  const slots = new Transfer.TransferSlots(snapshotTransfersMax)
  const connected = (peer: Peer) =>
    Dial.greeted("transfer", peer, identity).pipe(
      Dial.inTime(peer.address, peerConnectTimeoutMillis),
      Effect.catch((failure) => {
        if (failure._tag === "PeerRefused") identity.refused(failure)
        return Effect.fail(new SnapshotTransferFailure({ peer: peer.id, reason: "unreachable" }))
      })
    )
  return <E>(message: InstallSnapshot, bytes: Stream.Stream<Uint8Array, E>) =>
    Effect.gen(function* () {
      const peer = table.peerOf(message.to)
      if (peer === undefined) {
        return yield* new SnapshotTransferFailure({ peer: message.to, reason: "notAPeer" })
      }
      yield* slots.take(peer.id)
      const { socket } = yield* connected(peer)
      yield* Transfer.send(socket, message, bytes, { stallMillis: peerStallMillis })
    }).pipe(Effect.scoped)
})

/** Requests to a member with a pin have a way of their own. */
const reachesForRequests = Effect.fnUntraced(function* (
  table: PeerTable,
  identity: PeerIdentity.PeerIdentity
) {
  const { peerConnectTimeoutMillis } = yield* NodeConfig
  const requests = Option.getOrUndefined(yield* Effect.serviceOption(PeerRequests))
  requests?.dialledBy((id) => {
    const peer = table.peerOf(id)
    if (peer?.pin === undefined) return undefined
    const greeted = Dial.greeted("requests", peer, identity).pipe(
      Dial.inTime(peer.address, peerConnectTimeoutMillis)
    )
    return {
      at: peer.address,
      connect: Effect.map(greeted, ({ socket }) => socket.release()),
      keys: { own: identity.keysFor(peer)?.secureContext, expected: peer.pin }
    }
  })
})

/** Where this transport listens; for who has asked for any port. */
export const open = make

export const layer = (
  options: Options
): Layer.Layer<
  Transport,
  ListenFailure,
  Introductions | NodeConfig | Opening | PeerOpenings | Telemetry
> =>
  Layer.effect(
    Transport,
    Effect.map(make(options), ({ transport }) => transport)
  )
