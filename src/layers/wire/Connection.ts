/**
 * One connection to the client endpoint of a node, for clients and for nodes that forward.
 *
 * It is not mended: once it has ended, whoever wants another one opens another one. Nothing is ever
 * sent twice here. That it is open does not say that anybody answers: whoever has another node to ask
 * waits for {@link RpcConnection.answers} before a request is sent. Proof:
 * `test/layers/rpc/RpcSocket.test.ts`.
 */
import * as Cause from "effect/Cause"
import * as Clock from "effect/Clock"
import * as Deferred from "effect/Deferred"
import * as Duration from "effect/Duration"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Option from "effect/Option"
import * as RpcClient from "effect/rpc/RpcClient"
import { RpcClientError } from "effect/rpc/RpcClientError"
import * as RpcSerialization from "effect/rpc/RpcSerialization"
import * as Socket from "effect/socket/Socket"
import * as CallerHeader from "../../domain/access/CallerHeader.ts"
import { ConnectionLost, EndpointUnreachable, RequestDied } from "../../domain/api/Errors.ts"
import * as ForwardedHeader from "../../domain/api/ForwardedHeader.ts"
import { frameBytesMax, SealogApi } from "../../domain/api/SealogApi.ts"
import { AccessDenied } from "../../domain/grants/Errors.ts"
import { RequestCaller } from "../../services/rpc/RequestCaller.ts"
import * as RunningClock from "../RunningClock.ts"
import * as SocketDial from "../socket/Dial.ts"
import * as Silence from "../socket/Silence.ts"
import { RpcPulse } from "./Pulse.ts"

/** How long a connection may take to open. */
const connectMillisMax = 3_000

/** Somebody who asks is heard this often, if only by a ping. */
const pingMillisDefault = 5_000
/**
 * A node from which not a byte has come for this long, no pong either, is given up. The ping's own time-out
 * counts whole answers, and would give it up over a large one that takes its time.
 */
const silenceMillisMax = 10_000

/** What every call can fail with, beside the answers of the node. */
export type CallFailure = ConnectionLost | RequestDied

export type Rpc = RpcClient.FromGroup<typeof SealogApi, RpcClientError>

export interface Options {
  /** How often the node is asked whether it is there; 5 s if not given. */
  readonly pingMillis?: number | undefined
}

export interface RpcConnection {
  /** For people. */
  readonly endpoint: string
  /** Sends one request. */
  readonly ask: <A, E, R>(
    call: (rpc: Rpc) => Effect.Effect<A, E | RpcClientError, R>
  ) => Effect.Effect<A, Exclude<E, RpcClientError> | CallFailure, R>
  /** Has the node answered just now? */
  readonly isAnswering: () => boolean
  /** Returns once the node is known to answer; if it does not, nothing was sent. */
  readonly answers: Effect.Effect<void, EndpointUnreachable>
  /**
   * Fails once nothing has come for four pings, not a byte: for what may be asked elsewhere. The connection
   * stays, since the node may still answer what is asked nowhere else.
   */
  readonly silence: Effect.Effect<never, ConnectionLost>
  /** False once it has ended, for good. */
  readonly isOpen: () => boolean
  /** Returns when it has ended. */
  readonly ended: Effect.Effect<void>
}

/** Connects within three seconds or fails; the connection closes with the scope. */
export const open = Effect.fnUntraced(function* (
  endpoint: string,
  connect: SocketDial.Connect,
  { pingMillis = pingMillisDefault }: Options = {}
) {
  const connected = yield* Deferred.make<void, EndpointUnreachable>()
  const ended = yield* Deferred.make<void>()
  const unreachable = (cause: string) => new EndpointUnreachable({ endpoint, cause })

  const pulse = new RpcPulse(yield* Clock.Clock)
  const socket = Layer.effect(
    Socket.Socket,
    Effect.map(Socket.Socket, (dialled) => pulse.heardOn(dialled))
  )

  const hooks = Layer.succeed(RpcClient.ConnectionHooks, {
    onConnect: Effect.asVoid(Deferred.succeed(connected, undefined)),
    // Also after an attempt to open it that has failed.
    onDisconnect: Effect.asVoid(Deferred.succeed(ended, undefined))
  })
  const protocol = RpcClient.layerProtocolSocket({
    // Only in this mode are failures to open reported with their cause.
    retryTransientErrors: true,
    pingInterval: pingMillis,
    pingTimeout: Duration.infinity,
    onTransientError: (error) =>
      Effect.asVoid(Deferred.fail(connected, unreachable(reasonOf(error))))
  }).pipe(
    Layer.provide([
      hooks,
      Layer.provide(
        socket,
        SocketDial.layer({ connect, openMillisMax: connectMillisMax, silenceMillisMax })
      ),
      RpcSerialization.layerSchemaBinary({ maxFrameSize: frameBytesMax })
    ])
  )
  // Not shared, should somebody open two in one program.
  const context = yield* Effect.mapError(Layer.build(Layer.fresh(protocol)), ({ message }) =>
    unreachable(message)
  )
  const rpc = yield* RpcClient.make(SealogApi, { disableTracing: true }).pipe(
    Effect.provideContext(context)
  )
  yield* Deferred.await(connected).pipe((answer) =>
    RunningClock.timeoutOrElse(answer, {
      duration: connectMillisMax,
      orElse: () => Effect.fail(unreachable(`no connection within ${connectMillisMax} ms`))
    })
  )
  const ask: RpcConnection["ask"] = (call) => answered(endpoint, call(rpc))
  const lost = new ConnectionLost({ endpoint, cause: silent })
  const connection: RpcConnection = {
    endpoint,
    ask,
    isAnswering: () => pulse.isFresh,
    answers: Effect.mapError(pulse.awaited(ask(isThere)), ({ cause }) =>
      unreachable(`no answer: ${cause}`)
    ),
    silence: Effect.andThen(
      Silence.of(() => pulse.heardCount, Silence.beats * pingMillis),
      Effect.fail(lost)
    ),
    isOpen: () => !Deferred.isDoneUnsafe(ended),
    ended: Deferred.await(ended)
  }
  return connection
})

/** Who may not know how it is knows that it is there. */
const isThere = (node: Rpc) =>
  Effect.catchTag(Effect.asVoid(node.AdminStatus()), "AccessDenied", () => Effect.void)

/** Marks a request as forwarded: any other node than this one refuses it with `NotLeader`. */
export const marked = <A, E>(
  addressee: ForwardedHeader.Addressee,
  request: Effect.Effect<A, E>
): Effect.Effect<A, Exclude<E, AccessDenied>> =>
  Effect.flatMap(RequestCaller, (caller) =>
    RpcClient.withHeaders(request, {
      [ForwardedHeader.name]: ForwardedHeader.valueFor(addressee),
      [CallerHeader.name]: CallerHeader.encode(caller)
    })
  ).pipe(
    // Where callers are judged it is caught.
    Effect.catch((failure) =>
      failure instanceof AccessDenied
        ? Effect.die(failure)
        : Effect.fail(failure as Exclude<E, AccessDenied>)
    )
  )

/** Turns what the connection did to a call into typed failures. */
export const answered = <A, E, R>(
  endpoint: string,
  call: Effect.Effect<A, E | RpcClientError, R>
): Effect.Effect<A, Exclude<E, RpcClientError> | CallFailure, R> =>
  Effect.catchCause(
    call,
    (cause): Effect.Effect<never, Exclude<E, RpcClientError> | CallFailure> => {
      const failure = Option.getOrUndefined(Cause.findErrorOption(cause))
      if (failure instanceof RpcClientError) {
        return Effect.fail(new ConnectionLost({ endpoint, cause: reasonOf(failure) }))
      }
      if (failure !== undefined) return Effect.fail(failure as Exclude<E, RpcClientError>)
      const defect = Cause.squash(cause)
      if (defect instanceof AccessDenied) return Effect.die(defect)
      // A server that stops interrupts the handlers that are left, and says so.
      return Effect.fail(
        Cause.hasInterruptsOnly(cause)
          ? new ConnectionLost({ endpoint, cause: "the node has stopped" })
          : new RequestDied({ endpoint, cause: messageOf(defect) })
      )
    }
  )

/** Is the node of an earlier release, which has begun nothing? It has no other name for that. */
export const isUnknownRequest = ({ cause }: RequestDied): boolean => saysUnknownRequest(cause)

/** The same, in the words in which it comes. */
export const saysUnknownRequest = (text: string): boolean => text.includes("Unknown request tag")

const messageOf = (defect: unknown) => (defect instanceof Error ? defect.message : String(defect))

const silent = "it is silent"
/** Of a connection on which the other end has hung up. */
export const closed = "it was closed"

/** What happened to the socket, in the words of the operating system where there are any. */
const reasonOf = ({ reason }: RpcClientError): string => {
  if (reason._tag === "SocketCloseError") return closed
  const cause = "cause" in reason ? reason.cause : undefined
  return cause instanceof Error && cause.message !== "" ? cause.message : reason.message
}
