/**
 * One connection to a node's client endpoint, used by clients and by nodes that forward requests.
 *
 * The connection never reconnects and never sends anything twice. After it has ended, open a new connection.
 * An open connection does not prove that the node is responsive. A caller that could use another node should
 * therefore wait for {@link RpcConnection.answers} before it sends a request. Proof:
 * `test/layers/server/rpc/RpcSocket.test.ts`.
 */

import * as Cause from "effect/Cause"
import * as Clock from "effect/Clock"
import * as Context from "effect/Context"
import * as Deferred from "effect/Deferred"
import * as Duration from "effect/Duration"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Option from "effect/Option"
import * as Predicate from "effect/Predicate"
import * as RpcClient from "effect/rpc/RpcClient"
import { RpcClientError } from "effect/rpc/RpcClientError"
import * as RpcSerialization from "effect/rpc/RpcSerialization"
import * as Socket from "effect/socket/Socket"
import * as Compatibility from "../../../domain/Compatibility.ts"
import * as CallerHeader from "../../../domain/membership/access/CallerHeader.ts"
import { AccessDenied } from "../../../domain/membership/grants/Errors.ts"
import {
  ConnectionLost,
  EndpointUnreachable,
  mayBeBehind,
  mayBeBehindFiberId,
  RequestDied
} from "../../../domain/server/api/Errors.ts"
import * as ForwardedHeader from "../../../domain/server/api/ForwardedHeader.ts"
import { frameBytesMax, SealogApi } from "../../../domain/server/api/SealogApi.ts"
import * as ClientChoice from "../../../services/server/ClientChoice.ts"
import { RequestCaller } from "../../../services/server/RequestCaller.ts"
import * as TraceParent from "../calls/TraceParent.ts"
import * as Dial from "../socket/Dial.ts"
import type { SocketWriter } from "../socket/Writer.ts"
import * as DecodeErrors from "./DecodeErrors.ts"
import { DirectClient } from "./DirectClient.ts"
import { RpcPulse } from "./Liveness.ts"

/** How often the client pings the node by default. Pings let the node know that an idle client is alive. */
const pingMillisDefault = 5_000
/**
 * The connection is closed if no bytes arrive from the node for this long. This limit replaces the RPC
 * client's own ping time-out, which is turned off. The ping time-out counts only complete responses, so it
 * would fire while a large response is still arriving.
 */
const silenceMillisMax = 10_000

/** The transport failures of any call, in addition to the errors that the node returns. */
export type CallFailure = ConnectionLost | EndpointUnreachable | RequestDied

export type Rpc = RpcClient.FromGroup<typeof SealogApi, RpcClientError>

export interface Options {
  /** The ping interval. The default is 5 s. */
  readonly pingMillis?: number | undefined
  /** True if the client can turn to another node. A node whose disk hangs then sends it there. */
  readonly hasOthers?: boolean
}

export interface Traffic {
  /** The bytes that have been read, written or queued so far. */
  readonly bytes: () => number
  /** Whether a message is only partly sent or received, and the node is responsive. */
  readonly isTransferring: (only?: "upload") => boolean
  /** Ends once the node has answered a small request that needs no leader, or the connection has failed. */
  readonly echo: Effect.Effect<void>
}

export interface RpcConnection {
  /** The node's address, as shown in error messages. */
  readonly endpoint: string
  /** Sends one request. */
  readonly ask: <A, E, R>(
    call: (rpc: Rpc) => Effect.Effect<A, E | RpcClientError, R>
  ) => Effect.Effect<A, Exclude<E, RpcClientError> | CallFailure, R>
  /** Returns true if the node has responded within the last second. */
  readonly isAnswering: () => boolean
  /**
   * Succeeds once the node is known to be responsive, and fails if the node is too old (`Compatibility`).
   * Wait for this effect before you send a request. If the effect fails, the request has not been sent yet,
   * so you can safely send it to another node.
   */
  readonly answers: Effect.Effect<void, EndpointUnreachable>
  /**
   * Fails once no bytes have arrived for four ping intervals. The failure does not close the connection,
   * because the node may still answer other requests. Race this effect against any request that can be
   * retried on another node.
   */
  readonly silence: Effect.Effect<never, ConnectionLost>
  /** Absent if the connection has no socket. */
  readonly traffic?: Traffic
  /** Returns false once the connection has ended. A connection never reopens. */
  readonly isOpen: () => boolean
  /** Completes when the connection has ended. */
  readonly ended: Effect.Effect<void>
}

/** Makes one attempt to connect. The connection closes with the scope. */
export const open = Effect.fnUntraced(function* (
  endpoint: string,
  connect: Dial.Connect,
  { hasOthers = false, pingMillis = pingMillisDefault }: Options = {}
) {
  const connected = yield* Deferred.make<void, EndpointUnreachable>()
  const ended = yield* Deferred.make<void>()
  const unreachable = (cause: string) => new EndpointUnreachable({ endpoint, cause })

  const pulse = new RpcPulse(yield* Clock.Clock)
  let socketWriter: SocketWriter | undefined
  const onOpen = (writer: SocketWriter) => {
    socketWriter = writer
  }
  const direct = new DirectClient((bytes) => socketWriter?.post(bytes))
  const socket = Layer.effect(
    Socket.Socket,
    Effect.map(Socket.Socket, ({ reader, writer }) =>
      Socket.make({ reader: direct.readerOf(pulse.heardOn(reader)), writer })
    )
  )

  const hooks = Layer.succeed(RpcClient.ConnectionHooks, {
    onConnect: Effect.asVoid(Deferred.succeed(connected, undefined)),
    // This hook also runs after a failed attempt to connect.
    onDisconnect: Effect.asVoid(Deferred.succeed(ended, undefined))
  })
  const protocol = RpcClient.layerProtocolSocket({
    // Without this option, the RPC client does not report why an attempt to connect failed.
    retryTransientErrors: true,
    pingInterval: pingMillis,
    pingTimeout: Duration.infinity,
    onTransientError: (error) =>
      Effect.asVoid(Deferred.fail(connected, unreachable(reasonOf(error))))
  }).pipe(
    Layer.provide([
      hooks,
      Layer.provide(socket, Dial.layer({ connect, onOpen, silenceMillisMax })),
      RpcSerialization.layerSchemaBinary({ maxFrameSize: frameBytesMax })
    ])
  )
  // `Layer.fresh` keeps two connections in one program from sharing the protocol layer.
  const context = yield* Layer.build(Layer.fresh(protocol)).pipe(
    DecodeErrors.unlogged,
    Effect.mapError(({ message }) => unreachable(message))
  )
  const propagating = TraceParent.propagating(Context.get(context, RpcClient.Protocol))
  const plainRpc = yield* Effect.provideContext(
    RpcClient.make(SealogApi, { disableTracing: true }),
    Context.add(context, RpcClient.Protocol, propagating)
  )
  const rpc = direct.over(plainRpc)
  yield* Deferred.await(connected)
  const ask: RpcConnection["ask"] = (call) => answered(endpoint, call(rpc))
  const lost = new ConnectionLost({ endpoint, cause: "the connection went silent" })
  const headers = hasOthers ? { [ClientChoice.headerName]: "1" } : {}
  const probe = answered(endpoint, RpcClient.withHeaders(direct.probe(plainRpc), headers)).pipe(
    Effect.mapError(({ cause }) => unreachable(`no answer: ${cause}`)),
    Effect.flatMap(() =>
      direct.release === "tooOld"
        ? Effect.fail(unreachable(Compatibility.tooOld))
        : Effect.succeed(direct.release === "supported")
    )
  )
  const connection: RpcConnection = {
    endpoint,
    ask,
    isAnswering: () => pulse.isFresh,
    answers: pulse.awaited(probe),
    silence: Effect.andThen(pulse.silentFor(4 * pingMillis), Effect.fail(lost)),
    traffic: {
      bytes: () => socketWriter!.socket.bytesRead + socketWriter!.bytesQueued,
      isTransferring: (only) =>
        (socketWriter!.waitsSince !== undefined || (only === undefined && direct.isReceiving)) &&
        pulse.isFresh,
      echo: Effect.ignore(probe)
    },
    isOpen: () => !Deferred.isDoneUnsafe(ended),
    ended: Deferred.await(ended)
  }
  return connection
})

/**
 * Marks a request as forwarded, with headers that name the recipient and the original caller. Any node other
 * than the recipient refuses the request with `NotLeader`.
 */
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
    // Raise `AccessDenied` as a defect, because the error types of the forwarding code do not include it.
    // `Authorization` turns the defect back into an error for the client.
    Effect.catch((failure) =>
      failure instanceof AccessDenied
        ? Effect.die(failure)
        : Effect.fail(failure as Exclude<E, AccessDenied>)
    )
  )

const behindAt = (endpoint: string): EndpointUnreachable =>
  new EndpointUnreachable({ endpoint, cause: mayBeBehind })

/** Converts the transport errors, defects and interruptions of a call into typed failures. */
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
      if (Cause.interruptors(cause).has(mayBeBehindFiberId)) return Effect.fail(behindAt(endpoint))
      const defect = Cause.squash(cause)
      if (defect instanceof AccessDenied) return Effect.die(defect)
      // A server interrupts its remaining handlers when it stops. It also interrupts a backup that the client
      // reads too slowly. The client receives the same interruption in both cases.
      return Effect.fail(
        Cause.hasInterruptsOnly(cause)
          ? new ConnectionLost({
              endpoint,
              cause: "the node has stopped, or the client read too slowly"
            })
          : new RequestDied({ endpoint, cause: messageOf(defect) })
      )
    }
  )

const messageOf = (defect: unknown) => (defect instanceof Error ? defect.message : String(defect))

/** The cause reported when the other end has closed the connection. */
export const closed = "it was closed"

/** Describes a socket failure, with the operating system's message if there is one. */
const reasonOf = ({ reason }: RpcClientError): string => {
  if (reason._tag === "SocketCloseError") return closed
  const found = "cause" in reason ? reason.cause : undefined
  // A name with several addresses, such as `localhost`, fails with one error for each address.
  const errors = Predicate.hasProperty(found, "errors") ? found.errors : undefined
  const cause: unknown = Array.isArray(errors) ? errors.at(-1) : found
  return (Predicate.hasProperty(cause, "message") && String(cause.message)) || reason.message
}
