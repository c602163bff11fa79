/**
 * The ways in for requests, and who comes by each (SPEC §9, §21): the port for clients, the socket in the
 * data directory for whoever runs the node, and the peer port for members that hand on.
 *
 * What must never happen: a connection that is served as somebody it has not proven to be. Proof:
 * `test/layers/wire/ClientTls.test.ts`, `test/e2e/Access.test.ts`.
 */
import type { Socket as NetSocket } from "node:net"
import { TLSSocket } from "node:tls"
import * as NodeSocket from "@effect/platform-node/NodeSocket"
import * as NodeSocketServer from "@effect/platform-node/NodeSocketServer"
import * as Effect from "effect/Effect"
import * as NetAddress from "effect/net/NetAddress"
import * as Option from "effect/Option"
import * as Socket from "effect/socket/Socket"
import type { Caller } from "../../domain/access/Judgement.ts"
import { ListenFailure, ListenRefused } from "../../domain/api/Errors.ts"
import * as Endpoint from "../../domain/Endpoint.ts"
import { grantOf } from "../../domain/grants/Access.ts"
import type { Pin } from "../../domain/Ids.ts"
import { invariant } from "../../domain/Invariant.ts"
import { Pace } from "../../domain/telemetry/Pace.ts"
import { AccessAdmin } from "../../services/administration/AccessAdmin.ts"
import { ClusterKey } from "../../services/encryption/ClusterKey.ts"
import { ServerCertificate } from "../../services/encryption/ServerCertificate.ts"
import { Replica } from "../../services/requests/Replica.ts"
import { RequestCaller } from "../../services/rpc/RequestCaller.ts"
import { Telemetry } from "../../services/telemetry/Telemetry.ts"
import * as MonotonicClock from "../MonotonicClock.ts"
import * as RunningClock from "../RunningClock.ts"
import * as LocalSocket from "../socket/LocalSocket.ts"
import * as NameLookup from "../socket/NameLookup.ts"
import { PeerRequests } from "../socket/PeerRequests.ts"
import { ServerKeys } from "../socket/ServerKeys.ts"
import * as ClientTls from "../wire/ClientTls.ts"
import { ClientConnections, type Door } from "./ClientConnections.ts"
import { ConnectionKind } from "./ConnectionKind.ts"
import * as FrameRoom from "./FrameRoom.ts"
import * as SeenClients from "./SeenClients.ts"

export interface Options {
  /** For clients; without it only members and operators come in. */
  readonly listen: Endpoint.Endpoint | undefined
  /** Where the socket of the data directory is; none if not given. */
  readonly socketPath?: string | undefined
}

/** Serves one connection. */
type Serve<E, R> = (socket: Socket.Socket) => Effect.Effect<void, E, R>

type Reading = Pick<Socket.Socket, "reader">

/** Who has come in, and what it is read from and written to. */
interface Visitor {
  readonly caller: Caller
  readonly socket: NetSocket
  /** Made if it is not given. */
  readonly reading?: Reading | undefined
}

/** After this whoever has not shown a key is hung up on. */
const handshakeMillisMax = 5_000

/** Of a member that only the others ask. */
const nowhere = NetAddress.inetAddressUnsafe(NetAddress.ipv4Unspecified, 0)

const operator: Caller = { _tag: "Operator" }

export const make = Effect.fnUntraced(function* ({ listen, socketPath }: Options) {
  const connections = yield* ClientConnections
  const read = yield* FrameRoom.make
  const cluster = Option.getOrUndefined(yield* Effect.serviceOption(ClusterKey))
  const certificate = Option.getOrUndefined(yield* Effect.serviceOption(ServerCertificate))
  const requests = Option.getOrUndefined(yield* Effect.serviceOption(PeerRequests))
  const isLocal = listen === undefined || Endpoint.isLoopback(listen)
  // Beyond this machine nobody is answered in clear.
  if (cluster === undefined && !isLocal) {
    return yield* new ListenRefused({ listen: Endpoint.format(listen), reason: "local" })
  }
  const server = listen && (yield* openedAt(listen))
  const local = socketPath === undefined ? undefined : yield* openedLocally(socketPath)
  const serverKeys = new ServerKeys({ cluster, certificate })
  const accepted = ClientTls.makeAccepted(serverKeys, { isLocal, caughtUp: yield* makeCaughtUp })
  const knowsOldKey = yield* makeKnowsOldKey
  const seen = yield* SeenClients.make
  /** Somebody on this machine may take his time. */
  const inTime = isLocal
    ? accepted
    : (netSocket: NetSocket) =>
        RunningClock.timeoutOrElse(accepted(netSocket), {
          duration: handshakeMillisMax,
          orElse: () => Effect.fail(undefined)
        })
  const entered = (netSocket: NetSocket, reading: Reading) =>
    Effect.map(inTime(netSocket), ({ pin, socket }): Visitor => {
      const isAsDialled = socket === netSocket
      if (pin !== undefined) {
        const hostName = serverNameOf(socket)
        seen(socket, { pin, hostName })
        if (serverKeys.isOutdated(hostName)) knowsOldKey(pin)
      }
      return { socket, caller: callerOf(pin), reading: isAsDialled ? reading : undefined }
    })
  /** Who hangs up before it is known who that is, is served nothing. */
  const taken =
    <E, R>(serve: Serve<E, R>) =>
    (door: Door, netSocket: NetSocket, entering: Effect.Effect<Visitor, void>) =>
      connections.accept(netSocket, door, (writes) =>
        Effect.gen(function* () {
          const visitor = Option.getOrUndefined(yield* Effect.option(entering))
          if (visitor === undefined) return
          const { caller, reading, socket } = visitor
          const reader = read(reading ?? (yield* duplexOf(socket)), { caller, socket })
          const served = serve(
            Socket.make({ reader, writer: Effect.succeed(writes(socket)) })
          ).pipe(Effect.provideService(RequestCaller, caller))
          yield* door === "client" ? connections.identified(netSocket, caller, served) : served
        })
      )
  return {
    address: (server ?? local)?.address ?? nowhere,
    run: <E, R>(serve: Serve<E, R>) => {
      const take = taken(serve)
      const ofClients =
        server?.run((reading) =>
          Effect.flatMap(netSocketOf, (socket) => take("client", socket, entered(socket, reading)))
        ) ?? Effect.never
      const ofOperators =
        local?.run((reading) =>
          Effect.flatMap(netSocketOf, (socket) =>
            take("operator", socket, Effect.succeed({ socket, caller: operator, reading }))
          )
        ) ?? Effect.never
      const all = Effect.raceFirst(ofClients, ofOperators)
      if (requests === undefined) return all
      return Effect.scoped(Effect.andThen(ofMembers(requests, take), all))
    }
  }
})

/** For no longer than a handshake may take. */
const makeCaughtUp = Effect.map(Replica, ({ caughtUp }) =>
  Effect.ignore(Effect.timeout(caughtUp, handshakeMillisMax / 2))
)

/** The one that a client has asked for. */
const serverNameOf = (socket: NetSocket): string =>
  (socket instanceof TLSSocket && socket.servername) || ""

/** Says so in the log, by its name, so that somebody gives it another file. */
const makeKnowsOldKey = Effect.gen(function* () {
  const { current } = yield* AccessAdmin
  const { report } = yield* Telemetry
  const nowMillis = yield* MonotonicClock.now
  const pace = new Pace()
  return (pin: Pin): void => {
    const client = grantOf(current(), pin)?.name
    const unreportedCount = client === undefined ? undefined : pace.toReport(nowMillis())
    if (client === undefined || unreportedCount === undefined) return
    report({ _tag: "ClientKnowsOldKey", client, unreportedCount })
  }
})

/** In clear on this machine it is anybody who uses it. */
const callerOf = (pin: Pin | undefined): Caller =>
  pin === undefined ? { _tag: "Anybody" } : { _tag: "Client", pin }

/** A node serves without it too, where its file system has no sockets. */
const openedLocally = Effect.fnUntraced(function* (path: string) {
  const { report } = yield* Telemetry
  return yield* LocalSocket.listening(path, (short) => opened({ path: short }, path)).pipe(
    Effect.catch(({ cause }) => {
      report({ _tag: "LocalSocketMissing", cause })
      return Effect.undefined
    })
  )
})

const openedAt = (listen: Endpoint.Endpoint) => {
  const { host, port } = Endpoint.toBind(listen)
  return NameLookup.awaited(opened({ host, port, noDelay: true }, Endpoint.format(listen)))
}

const opened = (options: Parameters<typeof NodeSocketServer.make>[0], name: string) =>
  Effect.mapError(NodeSocketServer.make(options), ({ cause }) => {
    const reason = cause instanceof Error ? cause.message : String(cause)
    return new ListenFailure({ listen: name, cause: reason })
  })

const netSocketOf = Effect.map(Effect.serviceOption(NodeSocket.NetSocket), (netSocket) => {
  invariant(Option.isSome(netSocket), "a server of Node serves its sockets")
  return netSocket.value
})

const duplexOf = (netSocket: NetSocket) =>
  NodeSocket.fromDuplex(Effect.succeed(netSocket), { disableReconnects: true })

/** Members have a way of their own, and say in each request who has asked for it. */
const ofMembers = Effect.fnUntraced(function* <E, R>(
  requests: PeerRequests["Service"],
  take: (
    door: Door,
    socket: NetSocket,
    entering: Effect.Effect<Visitor>
  ) => Effect.Effect<void, E, R>
) {
  const context = yield* Effect.context<R>()
  yield* requests.serve((socket) =>
    take("member", socket, Effect.succeed({ socket, caller: operator })).pipe(
      Effect.provideService(ConnectionKind, "member"),
      Effect.provideContext(context),
      Effect.ignoreCause
    )
  )
})
