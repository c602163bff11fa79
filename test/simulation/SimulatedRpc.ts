/**
 * Gives each simulated node the shipped front and RPC handlers, and carries requests to them: from the
 * shipped client, and from other members. Like TCP, a connection loses no single message. It stalls or ends.
 */
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Result from "effect/Result"
import type { MemberId } from "../../src/domain/Ids.ts"
import { invariant } from "../../src/domain/Invariant.ts"
import * as DirectMessage from "../../src/domain/server/api/DirectMessage.ts"
import { ConnectionLost, EndpointUnreachable } from "../../src/domain/server/api/Errors.ts"
import type { PayloadOf } from "../../src/domain/server/api/Operations.ts"
import * as RpcConnection from "../../src/layers/base/wire/Connection.ts"
import { DirectClient } from "../../src/layers/base/wire/DirectClient.ts"
import type { Receive } from "../../src/layers/base/wire/DirectReader.ts"
import * as Endpoints from "../../src/layers/client/Endpoints.ts"
import * as LeaderWay from "../../src/layers/client/LeaderWay.ts"
import * as RpcClientSocket from "../../src/layers/client/RpcClientSocket.ts"
import * as InvitationsLive from "../../src/layers/node/joining/InvitationsLive.ts"
import * as PeerAddressUpdate from "../../src/layers/node/joining/PeerAddressUpdate.ts"
import * as InvitedMembers from "../../src/layers/server/forwarding/InvitedMembers.ts"
import * as NodeFront from "../../src/layers/server/forwarding/NodeFront.ts"
import * as DirectServer from "../../src/layers/server/rpc/DirectServer.ts"
import * as Handlers from "../../src/layers/server/rpc/Handlers.ts"
import { Invitations } from "../../src/services/node/Invitations.ts"
import { PeerAddress } from "../../src/services/node/PeerAddress.ts"
import {
  type Ask,
  type MemberCall,
  MemberConnection
} from "../../src/services/server/MemberConnection.ts"
import { RequestCaller } from "../../src/services/server/RequestCaller.ts"
import { addressOf, clusterId, type NodeServices } from "../support/TestCluster.ts"
import type { Program } from "./Program.ts"
import type { Ends, SimulatedNetwork } from "./SimulatedNetwork.ts"

interface World extends Ends {
  readonly network: SimulatedNetwork
  readonly program: Program
}

/** What a node serves during one life. */
interface Server {
  readonly life: number
  readonly client: RpcConnection.Rpc
  readonly member: RpcConnection.Rpc
  readonly invitations: Invitations["Service"]
}

/** A client's request, as it arrives at a node. */
export interface Request {
  readonly name: string
  readonly tag: string
  readonly payload: unknown
}

/** Wraps the handling of a request. It runs on the node's processor. */
export type Observer = <A, E>(
  request: Request,
  handling: Effect.Effect<A, E>
) => Effect.Effect<A, E>

const checkMillis = 250
const silenceMillisMax = 4_000

export class SimulatedRpc {
  /** How many gets were answered on the short way. */
  shortGetCount = 0
  private readonly world: World
  private readonly servers = new Map<string, Server>()

  constructor(world: World) {
    this.world = world
  }

  /** Returns `undefined` unless the node is running. */
  serverOf(name: string): Server | undefined {
    const server = this.servers.get(name)
    return server?.life === this.world.node(name).life ? server : undefined
  }

  layerOf(name: string): Layer.Layer<never, never, NodeServices> {
    const { life } = this.world.node(name)
    const address = addressOf(Number(name.slice(1)))
    const serving = Effect.gen({ self: this }, function* () {
      const handlers = yield* Handlers.buildInProcess("client")
      const rpc = yield* Handlers.clientOver(handlers)
      const direct = withDirectPath(rpc, () => {
        this.shortGetCount += 1
      })
      const client = yield* Effect.provideContext(direct, handlers)
      const member = yield* Handlers.clientInProcess("member")
      this.servers.set(name, { life, client, member, invitations: yield* Invitations })
    })
    return Layer.merge(Layer.effectDiscard(serving), InvitedMembers.layer).pipe(
      Layer.provide(NodeFront.layerOver(this.memberConnectionOf(name))),
      Layer.provide([
        InvitationsLive.layer(),
        this.world.program.founding ? PeerAddressUpdate.layer : Layer.empty
      ]),
      Layer.provide(Layer.succeed(PeerAddress, { address, listen: address }))
    )
  }

  /** Connects the shipped client to these nodes, as their operator. */
  connect(names: ReadonlyArray<string>, observer?: Observer) {
    return Effect.map(this.wayTo(names, observer), RpcClientSocket.clientOf)
  }

  wayTo(names: ReadonlyArray<string>, observer?: Observer) {
    return Endpoints.make(
      names.map((host) => ({ host, port: 1 })),
      { open: (endpoint) => this.open(endpoint.split(":")[0]!, observer) }
    )
  }

  /** Like `wayTo`, but the client moves to the leader. */
  wayToLeader(names: ReadonlyArray<string>, observer?: Observer) {
    return Effect.flatMap(this.wayTo(names, observer), (way) =>
      LeaderWay.make(
        way,
        names.map((host) => ({ host, port: 1 })),
        { open: (endpoint) => this.open(endpoint.split(":")[0]!, observer) }
      )
    )
  }

  private open(
    name: string,
    observer: Observer | undefined
  ): ReturnType<typeof RpcConnection.open> {
    return Effect.gen({ self: this }, function* () {
      const server = yield* this.reach(name, () => true)
      const rpc = observer === undefined ? server.client : observed(server.client, name, observer)
      const isOpen = () => this.serverOf(name) === server
      const connection: RpcConnection.RpcConnection = {
        endpoint: name,
        ask: (call) =>
          this.carry(name, server, () => true, RpcConnection.answered(name, call(rpc))),
        isAnswering: () => isOpen() && !this.world.node(name).processor.isPaused,
        answers: Effect.asVoid(this.reach(name, () => true)),
        // `carry` notices both of these.
        silence: Effect.never,
        ended: Effect.never,
        isOpen
      }
      return connection
    })
  }

  private memberConnectionOf(from: string): Layer.Layer<MemberConnection> {
    const { nameOf, network } = this.world
    const sender = this.world.node(from)
    const { life } = sender
    return Layer.succeed(MemberConnection, {
      ask: <A, E>(memberId: MemberId, request: Ask<A, E>) =>
        Effect.gen({ self: this }, function* () {
          const to = nameOf.get(memberId)
          const isLinked = () =>
            sender.life === life && network.isLinked(network.idOf(from), memberId)
          if (to === undefined) return yield* unreachable(`member ${memberId}`)
          const server = yield* this.reach(to, isLinked)
          const marked = RpcConnection.marked({ clusterId, memberId }, request(server.member))
          const call = Effect.provideService(marked, RequestCaller, yield* RequestCaller)
          return yield* this.carry(to, server, isLinked, RpcConnection.answered(to, call))
        }) as MemberCall<A, E>
    })
  }

  /** Fails unless the node answers within a second. Nothing has been sent then. */
  private reach(name: string, isLinked: () => boolean): Effect.Effect<Server, EndpointUnreachable> {
    return Effect.gen({ self: this }, function* () {
      for (let millis = 0; millis <= 1_000; millis += checkMillis) {
        const server = this.serverOf(name)
        if (server === undefined) break
        if (isLinked() && !this.world.node(name).processor.isPaused) return server
        yield* Effect.sleep(checkMillis)
      }
      return yield* unreachable(name)
    })
  }

  /** Runs the call on the node's processor. A crash ends the connection, and so does a long silence. */
  private carry<A, E, R>(
    name: string,
    server: Server,
    isLinked: () => boolean,
    call: Effect.Effect<A, E, R>
  ) {
    const { network } = this.world
    const { processor } = this.world.node(name)
    const hasEnded = () => this.serverOf(name) !== server
    const lost = new ConnectionLost({ endpoint: name, cause: "the connection has ended" })
    const travel = Effect.gen(function* () {
      yield* network.delay
      while (!isLinked() || processor.isPaused) yield* Effect.sleep(checkMillis)
      if (hasEnded()) return yield* lost
    })
    const exchange = Effect.gen(function* () {
      yield* travel
      // The call brings no service along that the node needs.
      const exit = yield* Effect.exit(
        processor.run(Effect.provideContext(call, Context.empty() as Context.Context<R>))
      )
      yield* travel
      return yield* exit
    })
    const watchdog = Effect.gen(function* () {
      for (let millis = 0; millis < silenceMillisMax && !hasEnded(); ) {
        yield* Effect.sleep(checkMillis)
        millis = isLinked() && !processor.isPaused ? 0 : millis + checkMillis
      }
      return yield* lost
    })
    return Effect.raceFirst(exchange, watchdog)
  }
}

/** Adds the shipped direct path to a client, with its offer and its bytes. `carry` delays the whole call. */
const withDirectPath = Effect.fnUntraced(function* (
  rpc: RpcConnection.Rpc,
  onShortGet: () => void
) {
  const open = yield* DirectServer.make
  const client: DirectClient = new DirectClient((bytes) => deliver(bytes, receive))
  const connection = open(
    (bytes) => Effect.sync(() => deliver(bytes, client.receive)),
    (bytes) => {
      onShortGet()
      deliver(bytes, client.receive)
      return true
    }
  )
  const receive = connection.receiverWith(yield* Effect.context<never>())
  yield* Effect.addFinalizer(() => connection.close)
  const offering = Effect.provideService(DirectServer.Current, connection)
  return client.over({
    ...rpc,
    KvWriteAll: (payload: PayloadOf<"KvWriteAll">) => offering(rpc.KvWriteAll(payload)),
    KvGetAll: (payload: PayloadOf<"KvGetAll">) => offering(rpc.KvGetAll(payload))
  } as RpcConnection.Rpc)
})

function deliver(bytes: Uint8Array, receive: Receive): void {
  for (const part of new DirectMessage.Splitter().split(bytes)) {
    const message = Result.getOrThrow(DirectMessage.decode(part.bytes))
    invariant(part.isDirect && receive(message), "both ends follow the protocol of the direct path")
  }
}

const unreachable = (endpoint: string) => new EndpointUnreachable({ endpoint, cause: "no answer" })

const observed = (rpc: RpcConnection.Rpc, name: string, observer: Observer): RpcConnection.Rpc =>
  new Proxy(rpc, {
    get: (_, tag: string) => (payload: unknown) => {
      const handling = Reflect.get(rpc, tag)(payload)
      return Effect.isEffect(handling)
        ? observer({ name, tag, payload }, handling as Effect.Effect<unknown>)
        : handling
    }
  })
