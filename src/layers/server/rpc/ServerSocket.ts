/**
 * Serves `SealogApi` on the connections that `Listeners` accepts.
 *
 * A bug in one handler does not fail the client's other calls, because the server runs with the option
 * `disableFatalDefects`.
 *
 * On shutdown, this layer is released first: it refuses new requests, lets running requests finish, and
 * closes the connections. The node's storage must stay open until then.
 * Proof: `test/layers/server/rpc/RpcSocket.test.ts`, `test/e2e/Serve.test.ts`.
 */
import * as Cause from "effect/Cause"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as RpcSerialization from "effect/rpc/RpcSerialization"
import * as RpcServer from "effect/rpc/RpcServer"
import * as Schedule from "effect/Schedule"
import * as Socket from "effect/socket/Socket"
import * as SocketServer from "effect/socket/SocketServer"
import * as Tracer from "effect/Tracer"
import type * as Endpoint from "../../../domain/Endpoint.ts"
import { AuthMiddleware } from "../../../domain/server/api/AccessApi.ts"
import type { ListenFailure, ListenRefused } from "../../../domain/server/api/Errors.ts"
import { frameBytesMax, SealogApi } from "../../../domain/server/api/SealogApi.ts"
import { NodeStatus } from "../../../services/node/NodeStatus.ts"
import * as ServiceSpans from "../../base/calls/ServiceSpans.ts"
import * as Periodic from "../../base/runtime/Periodic.ts"
import * as DecodeErrors from "../../base/wire/DecodeErrors.ts"
import * as AccessLog from "./AccessLog.ts"
import * as Authorization from "./Authorization.ts"
import * as ClientConnections from "./ClientConnections.ts"
import * as ClientQuotas from "./ClientQuotas.ts"
import * as DirectServer from "./DirectServer.ts"
import * as Drain from "./Drain.ts"
import * as Handlers from "./Handlers.ts"
import * as Listeners from "./Listeners.ts"
import * as ResponseBudget from "./ResponseBudget.ts"
import * as StreamWindow from "./StreamWindow.ts"

/**
 * An abrupt disconnect is routine, so it is only logged at debug level. Any other failure is a bug, and
 * propagates.
 */
const ignoreDisconnect = <E>(cause: Cause.Cause<E>) =>
  Socket.isSocketError(Cause.squash(cause))
    ? Effect.logDebug("a connection ended abruptly")
    : Effect.failCause(cause)

const listening = (options: Listeners.Options) =>
  Layer.effect(
    SocketServer.SocketServer,
    Effect.gen(function* () {
      const withRoom = yield* ResponseBudget.make
      // The batches of `ShortGets` reserve their memory as one further connection.
      const withDirectPath = yield* withRoom(DirectServer.makeOnSocket)
      const { address, run } = yield* Listeners.make(options)
      return {
        address,
        run: (handler) =>
          run((socket) =>
            Effect.catchCause(withRoom(withDirectPath(socket, handler)), ignoreDisconnect)
          ).pipe(DecodeErrors.unlogged)
      }
    })
  )

/**
 * Returns a wrapper that tracks a request until its response has been sent. Until then, a shutdown waits for
 * the request, and the memory for its response stays reserved.
 */
const makeTrackRequest = Effect.map(
  Drain.RpcDrain,
  (drain) =>
    <A, E, R>(response: Effect.Effect<A, E, R>): Effect.Effect<A, E, R> =>
      drain.count(ResponseBudget.answering(response))
)

/**
 * The authorization middleware, with a fallback for tracking requests. Normally, the server's `onRequest`
 * hook calls `trackRequest`. Versions of `effect` before 4.1.4 lack that hook, so on those versions this
 * middleware calls `trackRequest`. With the fallback, tracking ends when the handler returns, before the
 * response is sent.
 */
const authorization = Layer.effect(
  AuthMiddleware,
  Effect.gen(function* () {
    const trackRequest = yield* makeTrackRequest
    const judge = yield* AuthMiddleware
    return AuthMiddleware.of((handler, options) =>
      Effect.flatMap(ResponseBudget.ResponseBudget, (rooms) => {
        const response = judge(handler, options)
        return rooms === ResponseBudget.endlessRooms ? trackRequest(response) : response
      })
    )
  })
).pipe(Layer.provide(Authorization.layer))

const server = Layer.effectDiscard(
  Effect.gen(function* () {
    const onRequest = yield* makeTrackRequest
    // Turn tracing off if no tracer is configured, because nothing would receive the spans.
    const disableTracing = (yield* Tracer.Tracer) === Tracer.nativeTracer
    const options = { disableFatalDefects: true, disableTracing, onRequest }
    yield* Periodic.fork("client requests", RpcServer.make(SealogApi, options))
  })
).pipe(
  Layer.provide(Layer.provide(StreamWindow.layer, RpcServer.layerProtocolSocketServer)),
  Layer.provide(RpcSerialization.layerSchemaBinary({ maxFrameSize: frameBytesMax })),
  Layer.provide(Handlers.layer)
)

/** A stopping node that knows no leader still gives its running requests this long to finish. */
const leaderWaitMillis = 500

/**
 * Lets running requests finish at shutdown. This layer depends on the server, so it closes before the server.
 */
const drainFirst = Layer.effectDiscard(
  Effect.gen(function* () {
    const { drain } = yield* Drain.RpcDrain
    const { leaveStalled } = yield* ClientConnections.ClientConnections
    const { read } = yield* NodeStatus
    // Stop waiting if there is no leader, because the requests could only time out.
    const leaderless = Effect.repeat(Effect.sync(read), {
      schedule: Schedule.spaced(leaderWaitMillis / 10),
      until: ({ leader, role }) => role !== "Leader" && leader === undefined
    })
    const finishRequests = Effect.raceFirst(drain, Effect.delay(leaderless, leaderWaitMillis))
    yield* Effect.addFinalizer(() => Effect.andThen(finishRequests, leaveStalled))
  })
)

export interface Options extends Omit<Listeners.Options, "listen"> {
  /** The prefixes of the access log. */
  readonly logAccess?: ReadonlyArray<string> | undefined
}

/**
 * Provides the RPC server. Give it the services of `NodeFront`, which forward requests to the leader and
 * retry them during an election.
 */
export const layer = (
  listen: Endpoint.Endpoint | undefined,
  { logAccess = [], ...options }: Options = {}
): Layer.Layer<SocketServer.SocketServer, ListenFailure | ListenRefused, Handlers.Services> =>
  drainFirst.pipe(
    Layer.provide(server),
    Layer.provideMerge(listening({ listen, ...options })),
    Layer.provide(authorization),
    Layer.provide(Layer.effect(AccessLog.AccessLog, AccessLog.make(logAccess))),
    Layer.provide([Drain.layer, ClientConnections.layer]),
    Layer.provide([ClientQuotas.layer, ResponseBudget.layer, ServiceSpans.serverTracer])
  )
