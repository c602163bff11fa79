/**
 * Moves a client's writes and linearizable gets to the leader, so that no follower has to forward them.
 *
 * The client finds the leader by asking its own endpoints for their status, so it never dials another
 * address. The search runs in the background. Until it succeeds, and after any failure of the leader, calls
 * use the node that `Endpoints` chose. Watches, leases, stale reads and all other requests always use that
 * node. Proof: `test/layers/client/LeaderWay.test.ts`.
 */
import * as Deferred from "effect/Deferred"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Latch from "effect/Latch"
import type { RpcClientError } from "effect/rpc/RpcClientError"
import * as Scope from "effect/Scope"
import * as Backoff from "../../domain/Backoff.ts"
import { invariant } from "../../domain/Invariant.ts"
import type { NodeStatus } from "../../domain/server/api/AdminApi.ts"
import * as Target from "../../domain/server/api/Target.ts"
import * as RunningClock from "../base/runtime/RunningClock.ts"
import * as Connection from "../base/wire/Connection.ts"
import * as Endpoints from "./Endpoints.ts"

/** The pause between two checks of the leader. It doubles for as long as the leader is out of reach. */
const pauseMillis = { min: 5_000, max: 80_000 }
/** How long a node may take to report its status. */
const statusMillisMax = 3_000
/** How long new calls wait during a move, so that they do not overtake the calls in flight. */
const drainMillisMax = 500

/** A node to which calls are sent. */
interface Route {
  /** Absent on the route through the node that `Endpoints` chose. */
  readonly connection?: Connection.RpcConnection
  readonly close: Effect.Effect<void>
  /** Open while no call is in flight. */
  readonly isIdle: Latch.Latch
  callCount: number
  hasFailed: boolean
}

const routeOf = (parts: Pick<Route, "close" | "connection">): Route => ({
  ...parts,
  isIdle: Latch.makeUnsafe(true),
  callCount: 0,
  hasFailed: false
})

/**
 * Wraps `way`. Only calls that their sender retries itself (`never`) go to the leader. A client that has both
 * sockets and network addresses does not move, because its rights differ between the two.
 */
export const make = Effect.fnUntraced(function* (
  way: Endpoints.Endpoints,
  endpoints: ReadonlyArray<Target.Target>,
  options: Endpoints.Options
): Effect.fn.Return<Endpoints.Sender, never, Scope.Scope> {
  const isMixed = new Set(endpoints.map(Target.isLocalSocket)).size > 1
  if (endpoints.length === 1 || isMixed) return way
  const scope = yield* Effect.scope
  const isUsed = yield* Latch.make(false)
  const home = routeOf({ close: Effect.void })
  let route = home
  let move: Deferred.Deferred<void> | undefined

  const usableRoute = () =>
    !route.hasFailed && route.connection?.isAnswering() === true && route.connection.isOpen()
      ? route
      : home
  const ask: Endpoints.Sender["ask"] = (repeat, call) =>
    Effect.suspend(() => {
      if (repeat !== "never") return way.ask(repeat, call)
      if (move !== undefined) return Effect.andThen(Deferred.await(move), ask(repeat, call))
      isUsed.openUnsafe()
      const taken = usableRoute()
      const answer = taken === home ? way.ask(repeat, call) : askLeader(way, taken, call)
      return counted(taken, answer)
    })

  /** Closes the previous route's connection only after its last call has ended. */
  const moveTo = Effect.fnUntraced(function* (next: Route) {
    const previous = route
    const moved = Deferred.makeUnsafe<void>()
    move = moved
    yield* Effect.timeoutOption(usableRoute().isIdle.await, drainMillisMax).pipe(
      Effect.ensuring(
        Effect.suspend(() => {
          route = next
          move = undefined
          return Deferred.succeed(moved, undefined)
        })
      )
    )
    if (previous === home) return
    yield* Effect.forkIn(Effect.andThen(previous.isIdle.await, previous.close), scope)
  })

  /** Moves to the leader if necessary. Returns false if the leader is known, but is out of reach. */
  const check = Effect.gen(function* () {
    const { connection, hasFailed } = route
    if (connection !== undefined) {
      if (!hasFailed && (yield* mayLead(connection))) return true
      yield* moveTo(home)
    }
    const status = yield* statusAt(way.ask("never", askStatus))
    if (status?.leader === undefined || status.role === "Leader") return true
    for (const target of endpoints) {
      if (Target.format(target) === way.endpoint()) continue
      const leader = yield* openIfLeader(target, status, options)
      if (leader !== undefined) return yield* Effect.as(moveTo(leader), true)
    }
    return false
  })

  yield* Effect.gen(function* () {
    let unsettledCount = 0
    while (true) {
      yield* isUsed.await
      isUsed.closeUnsafe()
      const hadFailed = route.hasFailed
      const isSettled = (yield* check) && !hadFailed
      unsettledCount = isSettled ? 0 : unsettledCount + 1
      yield* Effect.sleep(Backoff.millis(unsettledCount, pauseMillis))
    }
  }).pipe(Effect.forkScoped)
  const isTransferring = (only?: "upload") =>
    way.isTransferring(only) || route.connection?.traffic?.isTransferring(only) === true
  return { ...way, ask, isTransferring }
})

/** Sends a call to the leader. If that node fails or goes silent, no route leads further calls there. */
const askLeader = <A, E, R>(
  way: Endpoints.Endpoints,
  route: Route,
  call: (rpc: Connection.Rpc) => Effect.Effect<A, E | RpcClientError, R>
): Effect.Effect<A, Exclude<E, RpcClientError> | Endpoints.CallFailure, R> => {
  const { connection } = route
  invariant(connection !== undefined, "a route to the leader has a connection")
  return Effect.tapError(Effect.raceFirst(connection.ask(call), connection.silence), (failure) => {
    if (route.hasFailed || !Endpoints.isNodeFailure(failure as { readonly _tag: string }))
      return Effect.void
    route.hasFailed = true
    return way.avoid(connection.endpoint)
  })
}

/** Counts a call as in flight on a route until the call ends. */
const counted = <A, E, R>(route: Route, call: Effect.Effect<A, E, R>): Effect.Effect<A, E, R> =>
  Effect.acquireUseRelease(
    Effect.sync(() => {
      route.callCount += 1
      route.isIdle.closeUnsafe()
    }),
    () => call,
    () =>
      Effect.sync(() => {
        route.callCount -= 1
        if (route.callCount === 0) route.isIdle.openUnsafe()
      })
  )

const askStatus = (node: Connection.Rpc) => node.AdminStatus()

/** Returns `undefined` if the node does not report its status in time. */
const statusAt = <E>(
  request: Effect.Effect<NodeStatus, E>
): Effect.Effect<NodeStatus | undefined> =>
  Effect.catchCause(RunningClock.timeout(statusMillisMax)(request), () => Effect.undefined)

/** A status can wait behind the client's own transfer. A move would then only split the link. */
const mayLead = (connection: Connection.RpcConnection): Effect.Effect<boolean> =>
  Effect.map(statusAt(connection.ask(askStatus)), (status) =>
    status === undefined ? connection.traffic?.isTransferring() === true : status.role === "Leader"
  )

/** Returns a route if the node at `target` is the leader that `follower` reports. Otherwise disconnects. */
const openIfLeader = Effect.fnUntraced(function* (
  target: Target.Target,
  follower: NodeStatus,
  { credentials, open = Connection.open }: Endpoints.Options
): Effect.fn.Return<Route | undefined, never, Scope.Scope> {
  const scope = yield* Scope.fork(yield* Effect.scope)
  const close = Scope.close(scope, Exit.void)
  const connection = yield* open(Target.format(target), Endpoints.wayTo(target, credentials), {
    hasOthers: true,
    pingMillis: Endpoints.pingMillis
  }).pipe(
    Scope.provide(scope),
    Effect.orElseSucceed(() => undefined)
  )
  const status =
    connection && (yield* statusAt(Effect.andThen(connection.answers, connection.ask(askStatus))))
  const isLeader =
    status?.role === "Leader" &&
    status.clusterId === follower.clusterId &&
    status.memberId === follower.leader
  if (connection !== undefined && isLeader) return routeOf({ connection, close })
  return yield* Effect.as(close, undefined)
})
