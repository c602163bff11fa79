/**
 * The way of a client to a cluster: the nodes it was told of, of which it talks to one that answers,
 * and goes on to the next when that is dead, silent, says that it has stopped, or knows no leader.
 *
 * What must never happen: a request sent again that may have been applied, unless it changes nothing; one
 * sent to a node that has not answered yet.
 * The caller of a write is told then that its outcome is open. With one endpoint nothing is repeated:
 * what that node says is the answer. Proof: `test/layers/client/Endpoints.test.ts`.
 */
import * as Deferred from "effect/Deferred"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import type { RpcClientError } from "effect/rpc/RpcClientError"
import * as Scope from "effect/Scope"
import * as Semaphore from "effect/Semaphore"
import type { Credentials } from "../../domain/access/AccessFile.ts"
import { EndpointUnreachable } from "../../domain/api/Errors.ts"
import * as FailureMeaning from "../../domain/api/FailureMeaning.ts"
import type * as Operations from "../../domain/api/Operations.ts"
import * as Target from "../../domain/api/Target.ts"
import { invariant } from "../../domain/Invariant.ts"
import * as SocketDial from "../socket/Dial.ts"
import * as LocalSocket from "../socket/LocalSocket.ts"
import * as ClientTls from "../wire/ClientTls.ts"
import * as RpcConnection from "../wire/Connection.ts"
import * as Pauses from "./Pauses.ts"

export interface Options {
  /** Of an access file: what this client shows, and knows the cluster by. */
  readonly credentials?: Credentials | undefined
  /** How long a request goes on from node to node; 30 s if not given. */
  readonly deadlineMillis?: number | undefined
}

/** As in `Operations`. `untilKnown` needs `Idempotent`. */
export type Repeat = Exclude<Operations.Repeat, "untilKnown">

/** What every call can fail with, beside the answers of the node. */
export type CallFailure = RpcConnection.CallFailure | EndpointUnreachable

interface Failure {
  readonly _tag: string
}

/** Another node may know better, or answer at all. */
const isOfNode = (failure: Failure): boolean => {
  const { passes } = FailureMeaning.of(failure)
  return passes === "election" || passes === "node"
}

/** Also where a cutover holds requests off: any node would say so. A load is the caller's to lower. */
const isRepeated = (failure: Failure, repeat: Repeat): boolean =>
  (isOfNode(failure) || FailureMeaning.of(failure).passes === "cutover") &&
  (repeat === "always" || !FailureMeaning.isOpen(failure))

/** How long the node in use may take to answer before the next one is asked beside it. */
const patienceMillis = 500
/** With another node to turn to, the one in use is asked this often whether it is there. */
const pingMillis = 1_000

const clientClosed = new EndpointUnreachable({
  endpoint: "the cluster",
  cause: "this client was closed"
})

/** A connection that is being opened, or was; it closes with its scope. */
interface Opened {
  readonly scope: Scope.Closeable
  connection: RpcConnection.RpcConnection | undefined
}

/** Whoever may use the socket of a directory need not show anything. */
const wayTo = (target: Target.Target, credentials: Credentials | undefined): SocketDial.Connect => {
  if (Target.isLocalSocket(target)) return LocalSocket.dialled(target.path)
  return credentials === undefined
    ? SocketDial.inClear(target)
    : ClientTls.dialled(credentials, target)
}

/** A node that other machines reach answers nobody in clear: it hangs up. */
const hintFor = (
  target: Target.Target,
  credentials: Credentials | undefined,
  cause: string
): string =>
  Target.isLocalSocket(target) || credentials !== undefined || !cause.includes(RpcConnection.closed)
    ? ""
    : "; it may serve only clients with an access file (--access), and on its own machine the file SOCKET in its data directory"

/** One for each endpoint, opened when it is needed; the connections that have ended are closed. */
const makeConnections = Effect.fnUntraced(function* (
  endpoints: ReadonlyArray<Target.Target>,
  credentials: Credentials | undefined
) {
  const own = yield* Effect.scope
  const oneAtATime = yield* Semaphore.make(1)
  const opened = new Map<number, Opened>()
  const options = endpoints.length === 1 ? {} : { pingMillis }
  let at = 0

  const openOf = (place: number) => {
    const connection = opened.get(place)?.connection
    return connection?.isOpen() === true ? connection : undefined
  }
  const openAt = Effect.fnUntraced(function* (place: number) {
    const open = openOf(place)
    if (open !== undefined) return open
    const ended = opened.get(place)
    if (ended !== undefined) yield* Scope.close(ended.scope, Exit.void)
    if (own.state._tag === "Closed") return yield* clientClosed
    const entry: Opened = { scope: yield* Scope.fork(own), connection: undefined }
    opened.set(place, entry)
    const target = endpoints[place]!
    const way = wayTo(target, credentials)
    entry.connection = yield* RpcConnection.open(Target.format(target), way, options).pipe(
      Scope.provide(entry.scope),
      Effect.onError((cause) => Scope.close(entry.scope, Exit.failCause(cause)))
    )
    return entry.connection
  })
  const answeringAt = (place: number) =>
    Effect.gen(function* () {
      const connection = yield* openAt(place)
      yield* connection.answers
      return { place, connection }
    }).pipe(
      Effect.mapError(({ cause, endpoint }) => {
        const hint = hintFor(endpoints[place]!, credentials, cause)
        return new EndpointUnreachable({ endpoint, cause: `${cause}${hint}` })
      })
    )
  /**
   * The first that answers, from the one in use onwards: each is asked as soon as the one before it has
   * failed, or beside it when that takes its time.
   */
  const firstToAnswer = Effect.gen(function* () {
    const failures: Array<EndpointUnreachable> = []
    const from = (tried: number): ReturnType<typeof answeringAt> => {
      const hasFailed = Deferred.makeUnsafe<void>()
      const asked = Effect.tapError(answeringAt((at + tried) % endpoints.length), (failure) => {
        failures[tried] = failure
        return Deferred.succeed(hasFailed, undefined)
      })
      if (tried === endpoints.length - 1) return asked
      const others = Deferred.await(hasFailed).pipe(
        Effect.timeoutOption(patienceMillis),
        Effect.andThen(Effect.suspend(() => from(tried + 1)))
      )
      return Effect.race(asked, others)
    }
    const { connection, place } = yield* Effect.mapError(from(0), () => allOf(failures))
    at = place
    return connection
  })
  /** The one in use, if it has answered just now. */
  const answering = () => {
    const connection = openOf(at)
    return connection?.isAnswering() === true ? connection : undefined
  }
  const connected = Effect.suspend(() => {
    const known = answering()
    return known === undefined ? firstToAnswer : Effect.succeed(known)
  })

  return {
    current: () => openOf(at),
    connected: Effect.suspend(() => {
      const known = answering()
      return known === undefined ? oneAtATime.withPermits(1)(connected) : Effect.succeed(known)
    }),
    /** Whoever is using it keeps it. */
    leave: (connection: RpcConnection.RpcConnection) => {
      if (opened.get(at)?.connection === connection) at = (at + 1) % endpoints.length
    }
  }
})

function allOf(failures: ReadonlyArray<EndpointUnreachable>): EndpointUnreachable {
  const [first, ...others] = failures
  invariant(first !== undefined, "a client is told of a node at least")
  if (others.length === 0) return first
  return new EndpointUnreachable({
    endpoint: failures.map(({ endpoint }) => endpoint).join(", "),
    // Several nodes often fail alike.
    cause: [...new Set(failures.map(({ cause }) => cause))].join(", ")
  })
}

/** Fails at once if none of the nodes can be reached; the connections close with the scope. */
export const make = Effect.fnUntraced(function* (
  endpoints: ReadonlyArray<Target.Target>,
  { credentials, deadlineMillis = 30_000 }: Options = {}
) {
  const { connected, current, leave } = yield* makeConnections(endpoints, credentials)
  yield* connected

  const once = <A, E, R>(
    repeat: Repeat,
    call: (rpc: RpcConnection.Rpc) => Effect.Effect<A, E | RpcClientError, R>
  ) =>
    Effect.flatMap(connected, (connection) => {
      const answer = connection.ask(call)
      if (endpoints.length === 1) return answer
      // A write that nobody repeats is better answered late than left open.
      const heard =
        repeat === "ifNotProposed" ? answer : Effect.raceFirst(answer, connection.silence)
      return Effect.tapError(heard, (failure) => {
        if (isOfNode(failure as Failure)) leave(connection)
        return Effect.void
      })
    })
  const ask = <A, E, R>(
    repeat: Repeat,
    call: (rpc: RpcConnection.Rpc) => Effect.Effect<A, E | RpcClientError, R>
  ): Effect.Effect<A, Exclude<E, RpcClientError> | CallFailure, R> => {
    const attempt = once(repeat, call)
    if (endpoints.length === 1 || repeat === "never") return attempt
    return Effect.flatMap(Pauses.until(deadlineMillis), (schedule) =>
      Effect.retry(attempt, {
        schedule,
        while: (failure) => isRepeated(failure as Failure, repeat)
      })
    )
  }

  return {
    ask,
    /** `HOST:PORT` of the node that it talks to; `undefined` while there is none, or by a socket. */
    endpoint: () => {
      const endpoint = current()?.endpoint
      return endpoint?.includes("/") === true ? undefined : endpoint
    }
  }
})
