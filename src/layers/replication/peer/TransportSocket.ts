/**
 * The transport over TCP: every member listens, and dials each of the others (SPEC §9, §16).
 *
 * Between two members, each direction has its own connection and does not wait for the other. Each snapshot
 * also has its own connection. A slow peer, a dead peer or a snapshot never delays the other peers.
 *
 * This node accepts a peer only after verifying the peer's identity and storing the peer's `OpeningId` on
 * disk.
 * Proof: `test/layers/replication/peer/TransportSocket.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as FiberSet from "effect/FiberSet"
import * as Layer from "effect/Layer"
import * as Option from "effect/Option"
import type * as Stream from "effect/Stream"
import type * as Endpoint from "../../../domain/Endpoint.ts"
import { invariant } from "../../../domain/Invariant.ts"
import { SnapshotTransferFailure } from "../../../domain/replication/peer/Errors.ts"
import type { InstallSnapshot, Message } from "../../../domain/replication/raft/Message.ts"
import type { ListenFailure } from "../../../domain/server/api/Errors.ts"
import { Telemetry } from "../../../services/base/Telemetry.ts"
import { Boot } from "../../../services/node/Boot.ts"
import type { Introductions } from "../../../services/node/Introductions.ts"
import { NodeConfig } from "../../../services/node/NodeConfig.ts"
import { PeerBoots } from "../../../services/node/PeerBoots.ts"
import { type Peer, type Receiver, Transport } from "../../../services/replication/Transport.ts"
import * as Periodic from "../../base/runtime/Periodic.ts"
import { PeerRequests } from "../../base/socket/PeerRequests.ts"
import * as MetricFamily from "../../base/telemetry/MetricFamily.ts"
import * as PeerMetrics from "../../base/telemetry/PeerMetrics.ts"
import * as Accept from "./Accept.ts"
import * as Dial from "./Dial.ts"
import * as Identity from "./Identity.ts"
import * as Listener from "./Listener.ts"
import { PeerSender } from "./Sender.ts"
import { PeerTable, type RunningSender } from "./Table.ts"
import * as Transfer from "./Transfer.ts"

export interface Options {
  /** The address to listen on. Port 0 picks a free port. */
  readonly listen: Endpoint.Endpoint
  /** The address announced to peers, if it differs from `listen`. */
  readonly reachedAt?: Endpoint.Endpoint | undefined
  /**
   * Returns this node's client endpoint as `HOST:PORT`, if it has one. The node waits for this effect before
   * each greeting that it sends to a peer.
   */
  readonly clientEndpoint: Effect.Effect<string | undefined>
}

/** Builds the transport and also returns its bound address, for callers that listen on port 0. */
export const open = Effect.fnUntraced(function* (options: Options) {
  const { clientEndpoint } = options
  const openings = yield* PeerBoots
  const identity: Identity.PeerIdentity = yield* Identity.make({
    clientEndpoint,
    table: () => table
  })
  const startSender = yield* makeStartSender(identity, () => table)
  const table = new PeerTable(startSender)
  const accept = yield* Accept.make(table, identity)
  const address = yield* Listener.listen(options.listen, accept, identity.trust.hasPins)
  identity.reachedAt(options.reachedAt ?? address)
  const sendSnapshot = yield* makeSendSnapshot(table, identity)
  yield* registerRequestDialler(table, identity)

  const send = (messages: ReadonlyArray<Message>) => {
    const byPeer = Map.groupBy(messages, ({ to }) => to)
    for (const [to, batch] of byPeer) table.senderOf(to)?.send(batch)
  }
  const attach = (receiver: Receiver) => {
    invariant(table.receiver === undefined, "a receiver is attached only once")
    table.receiver = receiver
  }
  const transport = Transport.of({
    send,
    attach,
    setPeers: (peers, configuration) => {
      const incarnations = peers.flatMap(({ incarnation }) => incarnation ?? [])
      openings.know({ incarnations: new Set(incarnations), ...configuration })
      table.setPeers(peers.flatMap(identity.trust.pinned), configuration)
      identity.trust.judgeAgain(configuration.nextMemberId)
    },
    sendSnapshot,
    announceKey: () => table.proveKey(identity.proveKey),
    connections: () => table.connections()
  })
  return { address, transport }
})

/** Returns a function that starts a sender for one peer. The sender's fibre redials until it is stopped. */
const makeStartSender = Effect.fnUntraced(function* (
  identity: Identity.PeerIdentity,
  table: () => PeerTable
) {
  const settings = yield* NodeConfig
  const { report } = yield* Telemetry
  const { groupId, nodeName: node } = yield* Boot
  const fork = yield* FiberSet.makeRuntime<never>()
  return (peer: Peer): RunningSender => {
    const sender = new PeerSender(peer, {
      ...identity,
      settings,
      keepVouchers: identity.trust.keep,
      unreachable: () => table().receiver?.unreachable(peer.id),
      heard: () => table().heard(peer.id),
      hangUp: () => table().hangUp(peer.id),
      isReached: (isReached) =>
        report({
          _tag: isReached ? "PeerReached" : "PeerAway",
          peer: peer.id,
          name: peer.nodeName
        })
    })
    const labels = { node, group: String(groupId), peer: peer.nodeName }
    const connection = () =>
      table()
        .connections()
        .find((candidate) => candidate.peer === peer.id)
    const register = MetricFamily.register(PeerMetrics.families(connection), labels)
    const run = Effect.andThen(register, sender.run)
    const fibre = fork(Periodic.restarting("peer sender", Effect.scoped(run)))
    return { sender, stop: () => fibre.interruptUnsafe() }
  }
})

/** Sends each snapshot on its own connection. Raft retries a transfer that fails. */
const makeSendSnapshot = Effect.fnUntraced(function* (
  table: PeerTable,
  identity: Identity.PeerIdentity
) {
  const { peerConnectTimeoutMillis, peerStallMillis, snapshotTransfersMax } = yield* NodeConfig
  const slots = new Transfer.TransferSlots(snapshotTransfersMax)
  const connect = (peer: Peer) =>
    Dial.greeted("transfer", peer, identity, peerConnectTimeoutMillis).pipe(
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
      const { socket } = yield* connect(peer)
      yield* Transfer.send(socket, message, bytes, { stallMillis: peerStallMillis })
    }).pipe(Effect.scoped)
})

/**
 * Tells `PeerRequests` how to connect to a member in order to send it requests. The member must have a pin.
 */
const registerRequestDialler = Effect.fnUntraced(function* (
  table: PeerTable,
  identity: Identity.PeerIdentity
) {
  const { peerConnectTimeoutMillis } = yield* NodeConfig
  const requests = Option.getOrUndefined(yield* Effect.serviceOption(PeerRequests))
  requests?.dialledBy((id) => {
    const peer = table.peerOf(id)
    if (peer?.pin === undefined) return undefined
    const greet = Dial.greeted("requests", peer, identity, peerConnectTimeoutMillis)
    return {
      at: peer.address,
      connect: Effect.map(greet, ({ socket }) => socket.release()),
      keys: {
        own: identity.keysFor(peer)?.secureContext,
        newest: identity.newestPin(),
        expected: peer.pin
      }
    }
  })
})

export const layer = (
  options: Options
): Layer.Layer<
  Transport,
  ListenFailure,
  Introductions | NodeConfig | Boot | PeerBoots | Telemetry
> =>
  Layer.effect(
    Transport,
    Effect.map(open(options), ({ transport }) => transport)
  )
