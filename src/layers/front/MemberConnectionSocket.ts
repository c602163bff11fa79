/**
 * The way to another member over RPC, on one connection that all requests share: to its peer port, behind
 * the keys of both, or without pins to the client endpoint that it gave when it was last connected as a
 * peer.
 *
 * That endpoint may be another node's by now: each request says whom it is meant for, and nobody else
 * serves it.
 *
 * What must never happen: a request sent again after its answer was lost, or sent to a node that answers
 * nothing; connections without bound, or kept to a node that is gone. Proof:
 * `test/contracts/MemberConnection.ts`, `test/layers/front/Forwarding.test.ts`,
 * `test/layers/front/ForwardingAddressee.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Option from "effect/Option"
import * as RcMap from "effect/RcMap"
import { EndpointUnknown, EndpointUnreachable } from "../../domain/api/Errors.ts"
import * as Endpoint from "../../domain/Endpoint.ts"
import type { MemberId } from "../../domain/Ids.ts"
import { type Ask, type Asked, MemberConnection } from "../../services/front/MemberConnection.ts"
import { NodeStatus } from "../../services/node/NodeStatus.ts"
import { Transport } from "../../services/peer/Transport.ts"
import * as RunningClock from "../RunningClock.ts"
import * as SocketDial from "../socket/Dial.ts"
import * as PeerRequests from "../socket/PeerRequests.ts"
import * as RpcConnection from "../wire/Connection.ts"

/** Members that are asked at a time; more at once means that something else is wrong. */
const connectionsMax = 64
/** A member that is asked whether it is there answers within this time, or is sent nothing. */
const answerMillisMax = 1_000
/** Four of these without a sign are longer than an election takes: another one leads by then. */
const pingMillis = 1_000
/** How long a connection that nobody uses is kept. */
const idleMillis = 60_000

const make = Effect.gen(function* () {
  const transport = yield* Transport
  const requests = Option.getOrUndefined(yield* Effect.serviceOption(PeerRequests.PeerRequests))
  const { clusterId } = (yield* NodeStatus).read()
  const connected = yield* makeConnected(
    (member) => requests?.wayTo(member) ?? inClear(transport, member)
  )

  return MemberConnection.of({
    ask: <A, E>(member: MemberId, request: Ask<A, E>) =>
      Effect.gen(function* () {
        const connection = yield* connected(member)
        yield* answering(connection)
        const addressee = { clusterId, memberId: member }
        const answer = connection.ask((rpc) => RpcConnection.marked(addressee, request(rpc)))
        return yield* Effect.raceFirst(answer, connection.silence)
      }).pipe(Effect.scoped) as Asked<A, E>
  })
})

/** Fails unless it is known, or found out at once, that the member answers. */
const answering = ({ answers, endpoint }: RpcConnection.RpcConnection) =>
  RunningClock.timeoutOrElse(answers, {
    duration: answerMillisMax,
    orElse: () => {
      const cause = `no answer within ${answerMillisMax} ms`
      return Effect.fail(new EndpointUnreachable({ endpoint, cause }))
    }
  })

/** To where it serves clients. */
const inClear = (
  transport: Transport["Service"],
  member: MemberId
): PeerRequests.Way | undefined => {
  const known = transport.connections().find(({ peer }) => peer === member)?.endpoint
  const at = known === undefined ? undefined : Endpoint.parse(known)
  return at && { at, connect: SocketDial.inClear(at) }
}

interface Reached {
  readonly connection: RpcConnection.RpcConnection
  readonly way: PeerRequests.Way
}

const openedOnce = (way: PeerRequests.Way) =>
  Effect.map(
    RpcConnection.open(Endpoint.format(way.at), way.connect, { pingMillis }),
    (connection): Reached => ({ connection, way })
  )

/** One connection for each member, made when it is needed, and forgotten as soon as it has ended. */
const makeConnected = Effect.fnUntraced(function* (
  wayOf: (member: MemberId) => PeerRequests.Way | undefined
) {
  const scope = yield* Effect.scope
  let forget = (_member: MemberId): Effect.Effect<void> => Effect.void

  /** Once more if the way has changed meanwhile: a member is refused whose key has just been replaced. */
  const opened = (member: MemberId, way: PeerRequests.Way): ReturnType<typeof openedOnce> =>
    Effect.catch(openedOnce(way), (failure) => {
      const now = wayOf(member)
      return now === undefined || PeerRequests.isSame(way, now)
        ? Effect.fail(failure)
        : openedOnce(now)
    })
  const connections = yield* RcMap.make({
    lookup: Effect.fnUntraced(function* (member: MemberId) {
      const way = wayOf(member)
      if (way === undefined) return yield* new EndpointUnknown({})
      const reached = yield* opened(member, way)
      yield* Effect.forkIn(Effect.andThen(reached.connection.ended, forget(member)), scope)
      return reached
    }),
    capacity: connectionsMax,
    idleTimeToLive: idleMillis
  })
  forget = (member) => RcMap.invalidate(connections, member)

  const get = (member: MemberId) =>
    RcMap.get(connections, member).pipe(
      // What could not be opened is not kept either.
      Effect.tapError(() => forget(member)),
      Effect.catchTag("ExceededCapacityError", () => {
        const endpoint = `member ${member}`
        return Effect.fail(
          new EndpointUnreachable({ endpoint, cause: "too many connections are open" })
        )
      })
    )
  /**
   * As it is reached now: also a member that has moved is asked there. Once a key of the two has changed, the
   * next request has a new connection, and those under way end on the old one.
   */
  const isThere = (member: MemberId, { connection, way }: Reached) => {
    const now = wayOf(member)
    return connection.isOpen() && now !== undefined && PeerRequests.isSame(way, now)
  }
  return (member: MemberId) =>
    Effect.flatMap(get(member), (reached) =>
      isThere(member, reached)
        ? Effect.succeed(reached.connection)
        : Effect.map(Effect.andThen(forget(member), get(member)), ({ connection }) => connection)
    )
})

export const layer: Layer.Layer<MemberConnection, never, NodeStatus | Transport> = Layer.effect(
  MemberConnection,
  make
)
