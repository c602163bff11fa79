/**
 * Accepts connections to a node and identifies the caller on each connection (SPEC §9, §21). There are three
 * listeners, or "doors": the client port, the operator's socket in the data directory, and the peer port.
 * Members use the peer port to forward requests.
 *
 * A connection is served only under the identity that it has proven. Proof:
 * `test/layers/base/wire/ClientTls.test.ts`, `test/e2e/Access.test.ts`.
 */
import type { Socket as NetSocket } from "node:net"
import { TLSSocket } from "node:tls"
import * as NodeSocket from "@effect/platform-node/NodeSocket"
import * as NodeSocketServer from "@effect/platform-node/NodeSocketServer"
import * as Effect from "effect/Effect"
import * as NetAddress from "effect/net/NetAddress"
import * as Option from "effect/Option"
import * as Socket from "effect/socket/Socket"
import { LogThrottle } from "../../../domain/base/telemetry/LogThrottle.ts"
import * as Endpoint from "../../../domain/Endpoint.ts"
import type { Pin } from "../../../domain/Ids.ts"
import { invariant } from "../../../domain/Invariant.ts"
import type { Caller } from "../../../domain/membership/access/AccessPolicy.ts"
import { grantOf } from "../../../domain/membership/grants/Access.ts"
import { ListenFailure, ListenRefused } from "../../../domain/server/api/Errors.ts"
import { Telemetry } from "../../../services/base/Telemetry.ts"
import { ClusterKey } from "../../../services/encryption/ClusterKey.ts"
import { ServerCertificate } from "../../../services/encryption/ServerCertificate.ts"
import { AccessAdmin } from "../../../services/membership/AccessAdmin.ts"
import { RequestCaller } from "../../../services/server/RequestCaller.ts"
import { Replica } from "../../../services/store/Replica.ts"
import * as MonotonicClock from "../../base/runtime/MonotonicClock.ts"
import * as RunningClock from "../../base/runtime/RunningClock.ts"
import * as DuplexSocket from "../../base/socket/DuplexSocket.ts"
import * as ListenWait from "../../base/socket/ListenWait.ts"
import * as LocalSocket from "../../base/socket/LocalSocket.ts"
import * as LoopbackOwner from "../../base/socket/LoopbackOwner.ts"
import * as NameLookup from "../../base/socket/NameLookup.ts"
import { PeerRequests } from "../../base/socket/PeerRequests.ts"
import { ServerKeys } from "../../base/socket/ServerKeys.ts"
import * as ClientTls from "../../base/wire/ClientTls.ts"
import { RemoteAddress } from "./AccessLog.ts"
import { ClientConnections, type ListenerKind } from "./ClientConnections.ts"
import { ConnectionKind } from "./ConnectionKind.ts"
import * as FingerprintTracker from "./FingerprintTracker.ts"
import * as RequestReader from "./RequestReader.ts"
import * as SocketRebinding from "./SocketRebinding.ts"

export interface Options {
  /** The address for clients. Without it, only members and operators can connect. */
  readonly listen: Endpoint.Endpoint | undefined
  /** The path of the socket in the data directory. Without it, no socket is created. */
  readonly socketPath?: string | undefined
}

/** Serves one connection. */
type Serve<E, R> = (socket: Socket.Socket) => Effect.Effect<void, E, R>

type Reading = Pick<Socket.Socket, "reader">

/** An identified connection: its caller, and the socket to read from and write to. */
interface Visitor {
  readonly caller: Caller
  readonly socket: NetSocket
  /** The reader of the connection. If this field is absent, a reader is created from `socket`. */
  readonly reading?: Reading | undefined
}

/** A connection that has not presented a key within this time is closed. */
const handshakeMillisMax = 5_000

/** A placeholder address, for a member that has no listener for clients or operators. */
const noAddress = NetAddress.inetAddressUnsafe(NetAddress.ipv4Unspecified, 0)

const operator: Caller = { _tag: "Operator" }

export const make = Effect.fnUntraced(function* ({ listen, socketPath }: Options) {
  const connections = yield* ClientConnections
  const read = yield* RequestReader.make
  const cluster = Option.getOrUndefined(yield* Effect.serviceOption(ClusterKey))
  const certificate = Option.getOrUndefined(yield* Effect.serviceOption(ServerCertificate))
  const requests = Option.getOrUndefined(yield* Effect.serviceOption(PeerRequests))
  const isLocal = listen === undefined || Endpoint.isLoopback(listen)
  // Plaintext is never served beyond this machine.
  if (cluster === undefined && !isLocal) {
    return yield* new ListenRefused({ listen: Endpoint.format(listen), reason: "local" })
  }
  const server = listen && (yield* openTcpServer(listen))
  const local = socketPath === undefined ? undefined : yield* openLocalServer(socketPath)
  const serverKeys = new ServerKeys({ cluster, certificate })
  const accept = ClientTls.makeAccepted(serverKeys, { isLocal, caughtUp: yield* makeCaughtUp })
  const reportOldKey = yield* makeReportOldKey
  const noteClient = yield* FingerprintTracker.make
  const ownerOf = yield* LoopbackOwner.ofNode
  /** Performs the handshake. A time-out applies only if other machines can reach the listener. */
  const acceptInTime = isLocal
    ? accept
    : (netSocket: NetSocket) =>
        RunningClock.timeoutOrElse(accept(netSocket), {
          duration: handshakeMillisMax,
          orElse: () => Effect.fail(undefined)
        })
  const identify = (netSocket: NetSocket, reading: Reading) =>
    Effect.map(acceptInTime(netSocket), ({ pin, socket }): Visitor => {
      const isPlaintext = socket === netSocket
      if (pin !== undefined) {
        const hostName = serverNameOf(socket)
        noteClient(socket, { pin, hostName })
        if (serverKeys.isOutdated(hostName)) reportOldKey(pin)
      }
      return { socket, caller: callerOf(pin), reading: isPlaintext ? reading : undefined }
    })
  /** Serves a connection that has presented no key. */
  const serveByAccount = <E, R>(
    socket: NetSocket,
    serveAs: (caller: Caller) => Effect.Effect<void, E, R>
  ) =>
    Effect.flatMap(ownerOf(socket), (account) => {
      if (account === "closed" || socket.destroyed) return Effect.void
      if (account === "own") return serveAs({ _tag: "Anybody" })
      const stranger: Caller = { _tag: "Stranger", account }
      return connections.identified(socket, stranger, serveAs(stranger))
    })
  /**
   * Identifies a connection's caller, and then serves the connection. Closes the connection if the caller
   * cannot be identified.
   */
  const makeTake =
    <E, R>(serve: Serve<E, R>) =>
    (door: ListenerKind, netSocket: NetSocket, identification: Effect.Effect<Visitor, void>) =>
      connections.accept(netSocket, door, (writes) =>
        Effect.gen(function* () {
          // A closed socket no longer knows its address.
          const address = door === "operator" ? LocalSocket.fileName : remoteAddressOf(netSocket)
          const visitor = Option.getOrUndefined(yield* Effect.option(identification))
          if (visitor === undefined) return
          const { caller, reading, socket } = visitor
          const serveAs = Effect.fnUntraced(function* (caller: Caller) {
            const source = reading ?? (yield* DuplexSocket.make(Effect.succeed(socket)))
            const reader = read(source, { caller, socket })
            yield* serve(Socket.make({ reader, writer: Effect.succeed(writes(socket)) })).pipe(
              Effect.provideService(RequestCaller, caller),
              Effect.provideService(RemoteAddress, address)
            )
          })
          if (door !== "client") return yield* serveAs(caller)
          // The connection has its place during the lookup, so that a burst of newer ones cannot evict it.
          const serving =
            caller._tag === "Anybody" ? serveByAccount(netSocket, serveAs) : serveAs(caller)
          yield* connections.identified(netSocket, caller, serving)
        })
      )
  return {
    address: (server ?? local)?.address ?? noAddress,
    run: <E, R>(serve: Serve<E, R>) => {
      const take = makeTake(serve)
      const clientLoop =
        server?.run((reading) =>
          Effect.flatMap(netSocketOf, (socket) => take("client", socket, identify(socket, reading)))
        ) ?? Effect.never
      const operatorLoop =
        local?.run((reading) =>
          Effect.flatMap(netSocketOf, (socket) =>
            take("operator", socket, Effect.succeed({ socket, caller: operator, reading }))
          )
        ) ?? Effect.never
      const all = Effect.raceFirst(clientLoop, operatorLoop)
      if (requests === undefined) return all
      return Effect.scoped(Effect.andThen(serveMembers(requests, take), all))
    }
  }
})

/** Waits for the node to catch up with the leader, for at most half of the handshake's time-out. */
const makeCaughtUp = Effect.map(Replica, ({ caughtUp }) =>
  Effect.ignore(Effect.timeout(caughtUp, handshakeMillisMax / 2))
)

const remoteAddressOf = ({ remoteAddress: host, remotePort: port }: NetSocket): string =>
  host === undefined || port === undefined ? "unknown" : Endpoint.format({ host, port })

/** Returns the host name that the client sent by SNI, or an empty string. Older types of Node lack it. */
const serverNameOf = (socket: NetSocket): string =>
  (socket instanceof TLSSocket && (socket as { servername?: string | false | null }).servername) ||
  ""

/**
 * Logs the name of a client that uses an old cluster key, so that the operator can renew that client's access
 * file.
 */
const makeReportOldKey = Effect.gen(function* () {
  const { current } = yield* AccessAdmin
  const { report } = yield* Telemetry
  const nowMillis = yield* MonotonicClock.now
  const pace = new LogThrottle()
  return (pin: Pin): void => {
    const client = grantOf(current(), pin)?.name
    const unreportedCount = client === undefined ? undefined : pace.toReport(nowMillis())
    if (client === undefined || unreportedCount === undefined) return
    report({ _tag: "ClientKnowsOldKey", client, unreportedCount })
  }
})

/** A connection that presents no key belongs to an anonymous local user. */
const callerOf = (pin: Pin | undefined): Caller =>
  pin === undefined ? { _tag: "Anybody" } : { _tag: "Client", pin }

/**
 * Opens the operator's socket. If that fails, the node runs without the socket. For example, some file
 * systems do not support sockets.
 */
const openLocalServer = Effect.fnUntraced(function* (path: string) {
  const { report } = yield* Telemetry
  const open = (shortPath: string) => openServer({ path: shortPath }, path)
  const first = yield* LocalSocket.listening(path, open).pipe(
    Effect.catch(({ cause }) => {
      report({ _tag: "LocalSocketMissing", cause })
      return Effect.undefined
    })
  )
  if (first === undefined) return undefined
  const keepBound = yield* SocketRebinding.make(path)
  const run = <E, R>(serve: Serve<E, R>) =>
    keepBound((shortPath) =>
      Effect.flatMap(open(shortPath), (server) => Effect.forkScoped(server.run(serve)))
    ).pipe(Effect.andThen(first.run(serve)), Effect.scoped)
  return { address: first.address, run }
})

const openTcpServer = (listen: Endpoint.Endpoint) => {
  const { host, port } = Endpoint.toBind(listen)
  return ListenWait.awaited(
    openServer({ host, port, noDelay: true }, Endpoint.format(listen))
  ).pipe(
    Effect.tap(({ address }) => {
      invariant(address._tag !== "UnixPathAddress", "a TCP server has a port")
      const bound = { host: NetAddress.formatIp(address.address), port: address.port }
      return NameLookup.warnOfLoopback("client", listen, bound)
    })
  )
}

const openServer = (options: Parameters<typeof NodeSocketServer.make>[0], name: string) =>
  Effect.mapError(NodeSocketServer.make(options), ({ cause }) => {
    const reason = cause instanceof Error ? cause.message : String(cause)
    return new ListenFailure({ listen: name, cause: reason })
  })

const netSocketOf = Effect.map(Effect.serviceOption(NodeSocket.NetSocket), (netSocket) => {
  invariant(Option.isSome(netSocket), "a Node.js socket server provides the net.Socket")
  return netSocket.value
})

/**
 * Serves the connections of other members on the peer port. Each request has a header that identifies the
 * original caller.
 */
const serveMembers = Effect.fnUntraced(function* <E, R>(
  requests: PeerRequests["Service"],
  take: (
    door: ListenerKind,
    socket: NetSocket,
    identification: Effect.Effect<Visitor>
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
