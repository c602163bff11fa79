/**
 * `MemberConnection` over RPC, with one connection per member that all requests share.
 *
 * The connection normally goes to the member's peer port, where both nodes authenticate with their key pairs.
 * If the cluster has not recorded the members' public keys, the connection goes instead to the client
 * endpoint that the member last announced. Another node may have taken over that endpoint. So each request
 * carries the id of its recipient, and any other node rejects the request.
 *
 * A request is sent at most once, and only to a node that responds to pings. The number of connections is
 * bounded, and a connection to a node that is gone is dropped. A request waits for its turn while earlier
 * bytes fill the socket, because a request that is handed over is sent even if its caller gives up.
 * Proof: `test/contracts/MemberConnection.ts`, `test/layers/server/forwarding/Forwarding.test.ts`,
 * `test/layers/server/forwarding/ForwardingAddressee.test.ts`.
 */
import type { Socket } from "node:net"
import * as Cause from "effect/Cause"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Option from "effect/Option"
import * as RcMap from "effect/RcMap"
import * as Semaphore from "effect/Semaphore"
import * as Endpoint from "../../../domain/Endpoint.ts"
import type { MemberId } from "../../../domain/Ids.ts"
import { EndpointUnknown, EndpointUnreachable } from "../../../domain/server/api/Errors.ts"
import { NodeStatus } from "../../../services/node/NodeStatus.ts"
import { Transport } from "../../../services/replication/Transport.ts"
import {
  type Ask,
  type MemberCall,
  MemberConnection
} from "../../../services/server/MemberConnection.ts"
import * as RunningClock from "../../base/runtime/RunningClock.ts"
import * as Dial from "../../base/socket/Dial.ts"
import * as PeerRequests from "../../base/socket/PeerRequests.ts"
import * as Connection from "../../base/wire/Connection.ts"

/** The maximum number of open connections, one per member. No real cluster has nearly this many members. */
const connectionsMax = 64
/** A request is sent only if the member answers a ping within this time. */
const answerMillisMax = 1_000
/**
 * The interval between pings. If a member leaves four pings unanswered, the requests to that member fail.
 * If the silent member was the leader, the retry then waits for the next leader.
 */
const pingMillis = 1_000
/** How long an unused connection stays open. */
const idleMillis = 60_000

const make = Effect.gen(function* () {
  const transport = yield* Transport
  const requests = Option.getOrUndefined(yield* Effect.serviceOption(PeerRequests.PeerRequests))
  const status = yield* NodeStatus
  const { clusterId } = status.read()
  const connectionTo = yield* makeConnections(
    (member) => requests?.wayTo(member) ?? plaintextWayTo(transport, member)
  )

  return MemberConnection.of({
    ask: <A, E>(member: MemberId, request: Ask<A, E>) =>
      Effect.gen(function* () {
        const { connection, turn } = yield* connectionTo(member)
        yield* requireResponsive(connection)
        yield* turn
        const addressee = { clusterId, memberId: member }
        const answer = connection.ask((rpc) => Connection.marked(addressee, request(rpc)))
        return yield* Effect.raceFirst(answer, connection.silence)
      }).pipe(Effect.scoped) as MemberCall<A, E>
  })
})

/** Fails unless the member has responded recently or responds within `answerMillisMax`. */
const requireResponsive = ({ answers, endpoint }: Connection.RpcConnection) =>
  RunningClock.timeoutOrElse(answers, {
    duration: answerMillisMax,
    orElse: () => {
      const cause = `no answer within ${answerMillisMax} ms`
      return Effect.fail(new EndpointUnreachable({ endpoint, cause }))
    }
  })

/** Returns the unencrypted route to the member's client endpoint. */
const plaintextWayTo = (
  transport: Transport["Service"],
  member: MemberId
): PeerRequests.Connector | undefined => {
  const endpoint = transport.connections().find(({ peer }) => peer === member)?.endpoint
  const at = endpoint === undefined ? undefined : Endpoint.parse(endpoint)
  return at && { at, connect: Dial.withoutTls(at) }
}

interface Link {
  readonly connection: Connection.RpcConnection
  readonly way: PeerRequests.Connector
  /** Waits, in the order of arrival, until the socket takes more bytes. */
  readonly turn: Effect.Effect<void, EndpointUnreachable>
}

const openOnce = Effect.fnUntraced(function* (way: PeerRequests.Connector) {
  const endpoint = Endpoint.format(way.at)
  let socket: Socket | undefined
  const connect = Effect.map(way.connect, (opened) => (socket = opened))
  const connection = yield* Connection.open(endpoint, connect, { pingMillis })
  const lost = Effect.andThen(
    Effect.raceFirst(Effect.ignore(connection.silence), connection.ended),
    Effect.fail(new EndpointUnreachable({ endpoint, cause: "it takes no more requests" }))
  )
  const room = Effect.suspend(() =>
    socket?.writableNeedDrain === true ? Effect.raceFirst(awaitRoom(socket), lost) : Effect.void
  )
  return { connection, way, turn: Semaphore.makeUnsafe(1).withPermit(room) } satisfies Link
})

/** Waits for a drain after which the connection's writer has nothing left to fill the socket with. */
const awaitRoom = (socket: Socket): Effect.Effect<void> =>
  Effect.callback((resume) => {
    const check = (): void => {
      if (socket.writableNeedDrain) socket.once("drain", check)
      else resume(Effect.void)
    }
    check()
    return Effect.sync(() => socket.off("drain", check))
  })

/** Keeps one connection per member: opens it on demand, and drops it as soon as it ends. */
const makeConnections = Effect.fnUntraced(function* (
  wayOf: (member: MemberId) => PeerRequests.Connector | undefined
) {
  const scope = yield* Effect.scope
  let forget = (_member: MemberId): Effect.Effect<void> => Effect.void
  const forgotten = new WeakSet<Link>()
  /** Drops a link only once, because a second call would drop the link that has replaced it. */
  const forgetLink = (member: MemberId, link: Link) =>
    Effect.suspend(() => {
      if (forgotten.has(link)) return Effect.void
      forgotten.add(link)
      return forget(member)
    })

  /**
   * Connects to the member. Retries once if the address or the authentication keys changed during the failed
   * attempt.
   */
  const open = (member: MemberId, way: PeerRequests.Connector): ReturnType<typeof openOnce> =>
    Effect.catch(openOnce(way), (failure) => {
      const currentWay = wayOf(member)
      return currentWay === undefined || PeerRequests.isSame(way, currentWay)
        ? Effect.fail(failure)
        : openOnce(currentWay)
    })
  const connections = yield* RcMap.make({
    lookup: Effect.fnUntraced(function* (member: MemberId) {
      const way = wayOf(member)
      if (way === undefined) return yield* new EndpointUnknown({})
      const link = yield* open(member, way)
      yield* Effect.forkIn(Effect.andThen(link.connection.ended, forgetLink(member, link)), scope)
      return link
    }),
    capacity: connectionsMax,
    idleTimeToLive: idleMillis
  })
  forget = (member) => RcMap.invalidate(connections, member)

  const unreachable = (member: MemberId, cause: string) =>
    Effect.fail(new EndpointUnreachable({ endpoint: `member ${member}`, cause }))
  const get = (member: MemberId) =>
    RcMap.get(connections, member).pipe(
      // A failed attempt must not stay in the cache.
      Effect.tapError(() => forget(member)),
      Effect.catchTag("ExceededCapacityError", () =>
        unreachable(member, "too many connections are open")
      ),
      // A closed map interrupts its callers.
      Effect.catchCauseIf(Cause.hasInterruptsOnly, () =>
        unreachable(member, "this node is shutting down")
      )
    )
  /**
   * Whether the connection can be reused: it is still open, and neither the address nor the authentication
   * keys have changed. If the connection cannot be reused, the next request opens a new one, while the
   * requests in flight finish on the old one.
   */
  const isCurrent = (member: MemberId, { connection, way }: Link) => {
    const currentWay = wayOf(member)
    return connection.isOpen() && currentWay !== undefined && PeerRequests.isSame(way, currentWay)
  }
  return (member: MemberId) =>
    Effect.flatMap(get(member), (link) =>
      isCurrent(member, link)
        ? Effect.succeed(link)
        : Effect.andThen(forgetLink(member, link), get(member))
    )
})

export const layer: Layer.Layer<MemberConnection, never, NodeStatus | Transport> = Layer.effect(
  MemberConnection,
  make
)
