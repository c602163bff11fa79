/**
 * Connects clients and members to the shipped RPC server of each node, over simulated sockets.
 *
 * Unlike `SimulatedRpc`, these connections carry bytes. So they have the shipped pings, cancellations, order
 * and budgets of memory. Only `Listeners` is replaced: a caller states its identity, without TLS.
 */
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Queue from "effect/Queue"
import * as Socket from "effect/socket/Socket"
import { SocketServer } from "effect/socket/SocketServer"
import type { MemberId } from "../../../src/domain/Ids.ts"
import * as Limits from "../../../src/domain/Limits.ts"
import type { Caller } from "../../../src/domain/membership/access/AccessPolicy.ts"
import type * as Dial from "../../../src/layers/base/socket/Dial.ts"
import * as DuplexSocket from "../../../src/layers/base/socket/DuplexSocket.ts"
import {
  PeerRequests,
  layer as peerRequests
} from "../../../src/layers/base/socket/PeerRequests.ts"
import * as Connection from "../../../src/layers/base/wire/Connection.ts"
import * as ClientServices from "../../../src/layers/client/ClientServices.ts"
import { ClientTransport } from "../../../src/layers/client/ClientTransport.ts"
import * as Endpoints from "../../../src/layers/client/Endpoints.ts"
import * as LeaderWay from "../../../src/layers/client/LeaderWay.ts"
import * as LocksLive from "../../../src/layers/library/locks/LocksLive.ts"
import * as InvitationsLive from "../../../src/layers/node/joining/InvitationsLive.ts"
import * as PeerAddressUpdate from "../../../src/layers/node/joining/PeerAddressUpdate.ts"
import * as MemberConnectionSocket from "../../../src/layers/server/forwarding/MemberConnectionSocket.ts"
import * as NodeFront from "../../../src/layers/server/forwarding/NodeFront.ts"
import { ClientConnections } from "../../../src/layers/server/rpc/ClientConnections.ts"
import { ConnectionKind } from "../../../src/layers/server/rpc/ConnectionKind.ts"
import * as DirectServer from "../../../src/layers/server/rpc/DirectServer.ts"
import * as ResponseBudget from "../../../src/layers/server/rpc/ResponseBudget.ts"
import * as ServerSocket from "../../../src/layers/server/rpc/ServerSocket.ts"
import { PeerAddress } from "../../../src/services/node/PeerAddress.ts"
import { RequestCaller } from "../../../src/services/server/RequestCaller.ts"
import { SwappedLayers, swap } from "../../support/SwappedLayers.ts"
import { addressOf, type NodeServices } from "../../support/TestCluster.ts"
import type { World } from "../World.ts"
import { SimulatedSocket } from "./SimulatedSocket.ts"

/** As in `Dial`. */
const openMillisMax = 3_000
const checkMillis = 100
/** Far more connections than a fleet opens at once. */
const backlogMax = 512

interface Visitor {
  readonly socket: SimulatedSocket
  readonly caller: Caller
  readonly kind: "client" | "member"
}

interface ClientOptions {
  readonly caller: Caller
  readonly locks?: Parameters<typeof LocksLive.layer>[0]
  /** Wraps each connection that the client opens. */
  readonly observe?: (
    connection: Connection.RpcConnection,
    node: string
  ) => Connection.RpcConnection
}

interface Listener {
  readonly visitors: Queue.Queue<Visitor>
  readonly budgets: ResponseBudget.NodeBudgets["Service"]
}

export class SocketNetwork {
  private readonly world: World
  private readonly listeners = new Map<string, Listener>()
  private readonly sockets: Array<readonly [owner: string | undefined, SimulatedSocket]> = []

  constructor(world: World) {
    this.world = world
  }

  /** The front and the server of one node. */
  layerOf(name: string): Layer.Layer<never, never, NodeServices> {
    const address = addressOf(Number(name.slice(1)))
    const wayTo = (id: MemberId) => ({
      at: addressOf(id),
      connect: this.dial(name, this.world.nameOf.get(id)!, { _tag: "Operator" })
    })
    const members = MemberConnectionSocket.layer.pipe(
      Layer.provide(Layer.effectDiscard(PeerRequests.useSync(({ dialledBy }) => dialledBy(wayTo)))),
      Layer.provide(peerRequests)
    )
    const listening = swap(SocketServer, (server) => ({
      ...server,
      // The server runs this effect with the services that `listen` needs.
      run: (serve) => this.listen(name, serve) as Effect.Effect<never>
    }))
    const server = Effect.flatMap(Effect.scope, (scope) =>
      Layer.buildWithMemoMap(ServerSocket.layer(undefined), new SwappedLayers([listening]), scope)
    )
    return Layer.effectDiscard(Effect.orDie(server)).pipe(
      Layer.provide(NodeFront.layerOver(members)),
      Layer.provide([
        InvitationsLive.layer(),
        this.world.program.founding ? PeerAddressUpdate.layer : Layer.empty
      ]),
      Layer.provide(Layer.succeed(PeerAddress, { address, listen: address }))
    )
  }

  /**
   * The services of `SealogClient.layer` and `SealogLocks.layer`, for a client that tries `nodes` in their
   * order. No cut affects its links.
   */
  clientOf(nodes: ReadonlyArray<string>, { caller, locks, observe }: ClientOptions) {
    const endpoints = nodes.map((host) => ({ host, port: 1 }))
    const open: typeof Connection.open = (endpoint, _, options) => {
      const node = endpoint.split(":")[0]!
      return Effect.map(
        Connection.open(endpoint, this.dial(undefined, node, caller), options),
        (connection) => observe?.(connection, node) ?? connection
      )
    }
    const transport = Effect.gen(function* () {
      const way = yield* Endpoints.make(endpoints, { open })
      const leaderWay = yield* LeaderWay.make(way, endpoints, { open })
      return { way, leaderWay, deadlineMillis: Limits.retryMillisDefault }
    })
    return LocksLive.layer(locks).pipe(
      Layer.provideMerge(ClientServices.layer),
      Layer.provideMerge(Layer.effect(ClientTransport, transport)),
      Layer.fresh
    )
  }

  /** Closes the node's sockets, as the kernel does for a killed process. */
  closeAll(name: string): void {
    this.listeners.delete(name)
    for (const [owner, socket] of this.sockets) if (owner === name) socket.destroy()
  }

  /** Whether a write waits at this node for the memory of its result. */
  isMemoryExhausted(name: string): boolean {
    return this.listeners.get(name)?.budgets.writes.isWaitedFor === true
  }

  private dial(from: string | undefined, to: string, caller: Caller): Dial.Connect {
    const { network, outside, sim } = this.world
    const isUp = () => from === undefined || network.reaches(network.idOf(from)!, network.idOf(to)!)
    const { processor } = this.world.node(to)
    const dialler = from === undefined ? undefined : this.world.node(from)
    return Effect.gen({ self: this }, function* () {
      for (let millis = 0; !isUp() || processor.isPaused; millis += checkMillis) {
        if (millis >= openMillisMax) return yield* Effect.fail(new Error("no connection in time"))
        yield* Effect.sleep(checkMillis)
      }
      const listener = this.listeners.get(to)
      if (listener === undefined || dialler?.isOff)
        return yield* Effect.fail(new Error("the connection is refused"))
      const ends = [dialler?.processor ?? outside, processor] as const
      const [near, far] = SimulatedSocket.pair({ sim, isUp }, ends)
      this.sockets.push([from, near], [to, far])
      const kind = from === undefined ? "client" : "member"
      Queue.offerUnsafe(listener.visitors, { socket: far, caller, kind })
      return near.asNetSocket
    })
  }

  private listen<E, R>(
    name: string,
    serve: (socket: Socket.Socket) => Effect.Effect<unknown, E, R>
  ) {
    return Effect.gen({ self: this }, function* () {
      const withRoom = yield* ResponseBudget.make
      const withDirectPath = yield* withRoom(DirectServer.makeOnSocket)
      const { accept, identified } = yield* ClientConnections
      const visitors = yield* Queue.bounded<Visitor>(backlogMax)
      this.listeners.set(name, { visitors, budgets: yield* ResponseBudget.NodeBudgets })
      for (;;) {
        const { caller, kind, socket } = yield* Queue.take(visitors)
        const { reader } = yield* DuplexSocket.make(Effect.succeed(socket.asNetSocket))
        yield* accept(socket.asNetSocket, kind, (writerOf) => {
          const writer = Effect.succeed(writerOf(socket.asNetSocket))
          const serving = withRoom(withDirectPath(Socket.make({ reader, writer }), serve))
          return identified(socket.asNetSocket, caller, serving)
        }).pipe(
          Effect.provideService(RequestCaller, caller),
          Effect.provideService(ConnectionKind, kind),
          Effect.ensuring(Effect.sync(() => socket.destroy())),
          Effect.forkScoped
        )
      }
    }).pipe(Effect.scoped)
  }
}
