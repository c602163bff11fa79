/**
 * Connects a client to a cluster through a list of endpoints. The client uses one node at a time. It moves to
 * the next node if the current node is down, is silent, is stopping, or knows no leader.
 *
 * Before it sends a request, the client checks that the node responds. If the response to a write is lost,
 * the write is not sent again, and its caller learns that the outcome is unknown. If the response to a read
 * is lost, the read is sent again, provided that the client can reach several nodes. This module never
 * retries a request for a client of a single node. Closing the scope fails every call that still waits.
 *
 * If the access file has a wait, each of its addresses may be *balanced*: a new connection to that address
 * can reach another instance. Proof: `test/layers/client/Endpoints.test.ts`, `Balanced.test.ts`.
 */
import * as Deferred from "effect/Deferred"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Latch from "effect/Latch"
import type { RpcClientError } from "effect/rpc/RpcClientError"
import * as Scope from "effect/Scope"
import * as Semaphore from "effect/Semaphore"
import { invariant } from "../../domain/Invariant.ts"
import * as Limits from "../../domain/Limits.ts"
import * as AccessFile from "../../domain/membership/access/AccessFile.ts"
import {
  ConnectionLost,
  closedClient,
  EndpointUnreachable,
  otherFingerprint
} from "../../domain/server/api/Errors.ts"
import * as FailureMeaning from "../../domain/server/api/FailureMeaning.ts"
import type * as Operations from "../../domain/server/api/Operations.ts"
import * as Target from "../../domain/server/api/Target.ts"
import * as RunningClock from "../base/runtime/RunningClock.ts"
import * as Dial from "../base/socket/Dial.ts"
import * as LocalSocket from "../base/socket/LocalSocket.ts"
import * as ClientTls from "../base/wire/ClientTls.ts"
import * as Connection from "../base/wire/Connection.ts"
import type { Failure } from "./ClientFailure.ts"
import * as RetrySchedule from "./RetrySchedule.ts"
import * as SpareConnection from "./SpareConnection.ts"

export interface Options {
  /** The access file, or only its key and the cluster's fingerprint. */
  readonly credentials?: AccessFile.Known | undefined
  /** How long a request is retried across nodes. The default is 30 s. */
  readonly deadlineMillis?: number | undefined
  /** How long the first connection is retried. The default is the access file's wait, or no retry. */
  readonly startMillis?: number | undefined
  /** Runs once, if the first connection keeps failing and is still retried. */
  readonly onWait?: ((waitMillis: number) => Effect.Effect<void>) | undefined
  /** Advice for the error of a first connection, unless a node had the wrong fingerprint. */
  readonly absenceAdvice?: string | undefined
  /** Opens a connection. The default uses a socket; the simulator uses its own network. */
  readonly open?: typeof Connection.open
}

/** The retry rules from `Operations` that this module implements. `Idempotent` implements `untilKnown`. */
export type Repeat = Exclude<Operations.Repeat, "untilKnown">

export interface CallOptions {
  /**
   * If the node goes silent, the request is also sent to the next node that responds, and the first answer
   * counts. The same holds for a `SpareConnection`, if the request waits behind the client's own traffic.
   * Only for the renewal of a lease.
   */
  readonly isUrgent?: boolean
}

/** The transport failures that any call can have. A call can also fail with an error from the node. */
export type CallFailure = Connection.CallFailure

/** Returns true if the failure is due to one node or to an election. Another node might then succeed. */
export const isNodeFailure = (failure: Failure): boolean => {
  const { passes } = FailureMeaning.of(failure)
  return passes === "election" || passes === "node"
}

/**
 * Returns true if the request should be retried. A request that was rejected during a cutover is retried,
 * because writes pause only briefly. A request that was rejected for overload is not retried, because the
 * caller must reduce its load.
 */
const shouldRetry = (failure: Failure, repeat: Repeat): boolean =>
  FailureMeaning.isTemporary(failure) &&
  FailureMeaning.of(failure).passes !== "load" &&
  (repeat === "always" || !FailureMeaning.isOutcomeUnknown(failure))

/** While looking for a node that responds, the client waits this long before it also tries the next node. */
const patienceMillis = 500
/** The interval between pings, if the client has several endpoints and can switch to another node. */
export const pingMillis = 1_000

const closing = { endpoint: "the cluster", cause: closedClient }
/** The failure of a call that a closed client has not sent. */
export const clientClosed: EndpointUnreachable = new EndpointUnreachable(closing)
/** The failure of a call that was sent before the client closed. */
export const closedUnanswered: ConnectionLost = new ConnectionLost(closing)

/** A connection that is open or still being opened. Closing its scope closes the connection. */
interface ConnectionSlot {
  readonly scope: Scope.Closeable
  /** Closed while a call uses a connection to a balanced address. */
  readonly isIdle: Latch.Latch
  connection: Connection.RpcConnection | undefined
}

/**
 * Chooses the transport for a target: Unix socket, plain TCP or TLS. A Unix socket needs no credentials,
 * because file permissions protect it.
 */
export const wayTo = (
  target: Target.Target,
  credentials: AccessFile.Credentials | undefined
): Dial.Connect => {
  if (Target.isLocalSocket(target)) return LocalSocket.dialled(target.path)
  return credentials === undefined
    ? Dial.withoutTls(target)
    : ClientTls.dialled(credentials, target)
}

const accessHint =
  "; the node may require an access file (--access); on the node's own machine, you can use --endpoint DIRECTORY/SOCKET instead"

/**
 * Returns advice to append to a connection error, or an empty string. If the node closed a plaintext
 * connection, the client probably needs an access file: a node on a public address accepts only TLS.
 */
const hintFor = (
  target: Target.Target,
  credentials: AccessFile.Credentials | undefined,
  cause: string
): string =>
  Target.isLocalSocket(target) || credentials !== undefined || !cause.includes(Connection.closed)
    ? ""
    : accessHint

/** Whether a client of `endpoints` can turn to another node, so that a retry may help. */
export const hasSeveralNodes = (
  endpoints: ReadonlyArray<Target.Target>,
  credentials: Options["credentials"]
): boolean => endpoints.length > 1 || AccessFile.waitMillisAt(credentials, endpoints) > 0

/** Keeps `isIdle` closed while the connection has a call in flight. */
function counted(
  connection: Connection.RpcConnection,
  isIdle: Latch.Latch
): Connection.RpcConnection {
  let callCount = 0
  const add = (count: number): Effect.Effect<boolean> =>
    Effect.suspend(() => {
      callCount += count
      return callCount === 0 ? isIdle.open : isIdle.close
    })
  return {
    ...connection,
    ask: (call) =>
      Effect.acquireUseRelease(
        add(1),
        () => connection.ask(call),
        () => add(-1)
      )
  }
}

/** Keeps one connection per endpoint, and opens it on demand. A connection that has ended is replaced. */
const makeConnections = Effect.fnUntraced(function* (
  endpoints: ReadonlyArray<Target.Target>,
  { credentials, open: openConnection = Connection.open }: Options
) {
  const clientScope = yield* Effect.scope
  const closed = yield* Effect.acquireRelease(
    Deferred.make<never, EndpointUnreachable>(),
    (closed) => Deferred.fail(closed, clientClosed)
  )
  const oneAtATime = yield* Semaphore.make(1)
  const slots = new Map<number, ConnectionSlot>()
  const isBalanced = AccessFile.waitMillisAt(credentials, endpoints) > 0
  // A balancer can lead to a dead machine. A second attempt then need not wait for the first to time out.
  const placeCount = Math.max(endpoints.length, isBalanced ? 2 : 1)
  const targetAt = (place: number): Target.Target => endpoints[place % endpoints.length]!
  const options = placeCount === 1 ? {} : { hasOthers: true, pingMillis }
  let current = 0

  const openOf = (place: number) => {
    const connection = slots.get(place)?.connection
    return connection?.isOpen() === true ? connection : undefined
  }
  const dial = (place: number) => {
    const target = targetAt(place)
    return openConnection(Target.format(target), wayTo(target, credentials), options)
  }
  const openAt = Effect.fnUntraced(function* (place: number) {
    const open = openOf(place)
    if (open !== undefined) return open
    const ended = slots.get(place)
    if (ended !== undefined) yield* Scope.close(ended.scope, Exit.void)
    if (clientScope.state._tag === "Closed") return yield* clientClosed
    const scope = yield* Scope.fork(clientScope)
    const entry: ConnectionSlot = { scope, isIdle: Latch.makeUnsafe(true), connection: undefined }
    slots.set(place, entry)
    entry.connection = yield* dial(place).pipe(
      Effect.map((connection) => (isBalanced ? counted(connection, entry.isIdle) : connection)),
      Scope.provide(entry.scope),
      Effect.onError((cause) => Scope.close(entry.scope, Exit.failCause(cause)))
    )
    return entry.connection
  })
  const answeringAt = (place: number) =>
    Effect.gen(function* () {
      const connection = yield* openAt(place)
      const slot = slots.get(place)
      // A balancer can lead a new connection to an upgraded instance.
      yield* Effect.tapError(connection.answers, (failure) =>
        slot !== undefined && FailureMeaning.needsUpgrade(failure)
          ? Scope.close(slot.scope, Exit.void)
          : Effect.void
      )
      return { place, connection }
    }).pipe(
      Effect.mapError(({ cause, endpoint }) => {
        const hint = hintFor(targetAt(place), credentials, cause)
        return new EndpointUnreachable({ endpoint, cause: `${cause}${hint}` })
      })
    )
  /**
   * Returns a connection to the first node that responds, starting with the current node. The next node is
   * tried as soon as an attempt fails or has taken `patienceMillis`. Several attempts can therefore run at
   * once.
   */
  const firstToAnswer = Effect.gen(function* () {
    const failures: Array<EndpointUnreachable> = []
    const from = (offset: number): ReturnType<typeof answeringAt> => {
      const hasFailed = Deferred.makeUnsafe<void>()
      const place = (current + offset) % placeCount
      const probe = Effect.tapError(answeringAt(place), (failure) => {
        failures[offset] = failure
        return Deferred.succeed(hasFailed, undefined)
      })
      if (offset === placeCount - 1) return probe
      const others = Deferred.await(hasFailed).pipe(
        Effect.timeoutOption(patienceMillis),
        Effect.andThen(Effect.suspend(() => from(offset + 1)))
      )
      return Effect.race(probe, others)
    }
    const { connection, place } = yield* Effect.mapError(from(0), () => failures)
    current = place
    return connection
  })
  /** Returns the current connection if its node has responded recently. */
  const answering = () => {
    const connection = openOf(current)
    return connection?.isAnswering() === true ? connection : undefined
  }
  const connected = Effect.suspend(() => {
    const connection = answering()
    return connection === undefined
      ? Effect.mapError(firstToAnswer, combineFailures)
      : Effect.succeed(connection)
  })

  return {
    firstToAnswer,
    withSpare: yield* SpareConnection.make(Effect.suspend(() => dial(current))),
    current: () => openOf(current),
    connected: Effect.suspend(() => {
      const connection = answering()
      return connection === undefined
        ? // An attempt to connect never ends once its scope has closed.
          Effect.raceFirst(Deferred.await(closed), oneAtATime.withPermits(1)(connected))
        : Effect.succeed(connection)
    }),
    /** Moves on to the next endpoint. The old connection stays open for the calls that still use it. */
    leave: (connection: Connection.RpcConnection): Effect.Effect<unknown> => {
      const place = current
      const slot = slots.get(place)
      if (slot?.connection !== connection) return Effect.void
      current = (place + 1) % placeCount
      if (!isBalanced) return Effect.void
      // Only a new connection can reach another instance.
      slots.delete(place)
      const close = Effect.andThen(slot.isIdle.await, Scope.close(slot.scope, Exit.void))
      return Effect.forkIn(close, clientScope)
    }
  }
})

/**
 * Waits until the node of `connection` has stopped responding, and `connected` has found another node. A node
 * that only waits for an election still answers pings, so a new leader does not get each request twice.
 */
const awaitReplacement = Effect.fnUntraced(function* (
  connection: Connection.RpcConnection,
  connected: Effect.Effect<Connection.RpcConnection, EndpointUnreachable>
): Effect.fn.Return<void> {
  for (;;) {
    yield* Effect.sleep(patienceMillis)
    if (connection.isAnswering()) continue
    if ((yield* Effect.orElseSucceed(connected, () => connection)) !== connection) return
  }
})

/** Starts `second` beside `first` once it is `due`. From then on, only a success of `first` counts. */
const withSecond = <A, E, R>(
  first: Effect.Effect<A, E, R>,
  due: Effect.Effect<void>,
  second: Effect.Effect<A, E, R>
): Effect.Effect<A, E, R> =>
  Effect.suspend(() => {
    let hasSecond = false
    return Effect.raceFirst(
      Effect.catch(first, (failure) => (hasSecond ? Effect.never : Effect.fail(failure))),
      Effect.flatMap(due, () => {
        hasSecond = true
        return second
      })
    )
  })

function combineFailures(failures: ReadonlyArray<EndpointUnreachable>): EndpointUnreachable {
  const [first, ...others] = failures
  invariant(first !== undefined, "a client has at least one endpoint")
  if (failures.some(({ cause }) => cause === closedClient)) return clientClosed
  if (others.length === 0) return first
  return new EndpointUnreachable({
    endpoint: [...new Set(failures.map(({ endpoint }) => endpoint))].join(", "),
    // List each cause only once, because several nodes often fail for the same reason.
    cause: [...new Set(failures.map(({ cause }) => cause))].join(", ")
  })
}

/**
 * Whether a node that starts later could end these failures. A forwarded port accepts a connection and then
 * closes it, so waiting is useless only after a wrong fingerprint, or if every node is too old. A node
 * refuses the client's own key later, with `AccessDenied`.
 */
const mayPass = (failures: ReadonlyArray<EndpointUnreachable>): boolean =>
  failures.every(({ cause }) => cause !== otherFingerprint) &&
  !failures.every(FailureMeaning.needsUpgrade)

/** Returns a function that warns once of a missing access file, which fails only at the deadline. */
const makeWarnOfAccess = () => {
  let hasWarned = false
  return (failures: ReadonlyArray<EndpointUnreachable>): Effect.Effect<void> => {
    const closed = failures.find(({ cause }) => cause.endsWith(accessHint))
    if (hasWarned || closed === undefined) return Effect.void
    hasWarned = true
    return Effect.logWarning(
      `${closed.endpoint} closed the connection; retrying until the deadline. If a node is running there, it may require an access file: pass the option \`access\``
    )
  }
}

/** Retries a first connection for `startMillis`. An attempt fails with the failure of each endpoint. */
export const retryStart: <A>(
  attempt: Effect.Effect<A, ReadonlyArray<EndpointUnreachable>>,
  startMillis: number,
  options: Pick<Options, "absenceAdvice" | "onWait">
) => Effect.Effect<A, EndpointUnreachable> = Effect.fnUntraced(function* (
  attempt,
  startMillis,
  { absenceAdvice, onWait }
) {
  const now = yield* RunningClock.now
  // A balancer often tries a standby first, which is not worth a message.
  const quietUntil = now() + patienceMillis
  const reportWait = yield* Effect.cached(onWait?.(startMillis) ?? Effect.void)
  const warnOfAccess = makeWarnOfAccess()
  const report = Effect.fnUntraced(function* (failures: ReadonlyArray<EndpointUnreachable>) {
    if (startMillis === 0) return
    yield* warnOfAccess(failures)
    if (mayPass(failures) && now() >= quietUntil) yield* reportWait
  })
  // One more pause lets the last attempt begin only after the whole time has passed.
  const retryMillis = startMillis === 0 ? 0 : startMillis + RetrySchedule.pauseMillis.max
  return yield* attempt.pipe(
    Effect.tapError(report),
    Effect.retry({ schedule: yield* RetrySchedule.until(retryMillis), while: mayPass }),
    Effect.mapError((failures) => {
      const failure = combineFailures(failures)
      if (absenceAdvice === undefined || !mayPass(failures)) return failure
      const { cause, endpoint } = failure
      return new EndpointUnreachable({ endpoint, cause: `${cause}; ${absenceAdvice}` })
    })
  )
})

/**
 * Returns every `HOST:PORT` that the client has for its cluster. A `SOCKET` ignores the access file, which
 * may then belong to another cluster.
 */
function addressesOf(
  endpoints: ReadonlyArray<Target.Target>,
  credentials: Options["credentials"]
): { readonly addresses?: ReadonlyArray<string> } {
  const given = endpoints.filter((target) => !Target.isLocalSocket(target))
  const listed = given.length === endpoints.length ? (credentials?.endpoints ?? []) : []
  return { addresses: [...given, ...listed].map(Target.format) }
}

/** Connects to the cluster, and fails if no node can be reached. The connections close with the scope. */
export const make = Effect.fnUntraced(function* (
  endpoints: ReadonlyArray<Target.Target>,
  options: Options = {}
) {
  const {
    credentials,
    deadlineMillis = Limits.retryMillisDefault,
    startMillis = AccessFile.waitMillisAt(credentials, endpoints)
  } = options
  const {
    connected,
    current: currentConnection,
    firstToAnswer,
    leave,
    withSpare
  } = yield* makeConnections(endpoints, options)
  yield* retryStart(firstToAnswer, startMillis, options)
  const hasOneNode = !hasSeveralNodes(endpoints, credentials)

  const scope = yield* Effect.scope
  /** A connection does not know who has ended it. */
  const withTrueCause = <E>(failure: E): E | ConnectionLost =>
    failure instanceof ConnectionLost && scope.state._tag === "Closed" ? closedUnanswered : failure
  const once = <A, E, R>(
    repeat: Repeat,
    call: (rpc: Connection.Rpc) => Effect.Effect<A, E | RpcClientError, R>,
    { isUrgent = false }: CallOptions = {}
  ): Effect.Effect<A, Exclude<E, RpcClientError> | CallFailure, R> =>
    Effect.flatMap(connected, (connection) => {
      const sent = Effect.mapError(connection.ask(call), withTrueCause)
      const answer = isUrgent ? withSpare(connection, sent, (spare) => spare.ask(call)) : sent
      if (hasOneNode) return answer
      // If the node goes silent, stop waiting, so that the request can be retried on another node. The
      // exception is a write that is unsafe to repeat. Only this node's answer can reveal the outcome of that
      // write, so keep waiting for the answer.
      const response =
        repeat === "ifNotProposed" ? answer : Effect.raceFirst(answer, connection.silence)
      const first = Effect.tapError(response, (failure) =>
        isNodeFailure(failure as Failure) ? leave(connection) : Effect.void
      )
      return isUrgent
        ? withSecond(first, awaitReplacement(connection, connected), once(repeat, call))
        : first
    })
  const ask = <A, E, R>(
    repeat: Repeat,
    call: (rpc: Connection.Rpc) => Effect.Effect<A, E | RpcClientError, R>,
    callOptions?: CallOptions
  ): Effect.Effect<A, Exclude<E, RpcClientError> | CallFailure, R> => {
    const attempt = once(repeat, call, callOptions)
    if (hasOneNode || repeat === "never") return attempt
    return Effect.flatMap(RetrySchedule.until(deadlineMillis), (schedule) =>
      Effect.retry(attempt, {
        schedule,
        while: (failure) => shouldRetry(failure as Failure, repeat)
      })
    )
  }

  return {
    ...addressesOf(endpoints, credentials),
    /** Sends one request. If there are several nodes, retries it as far as `repeat` allows. */
    ask,
    isTransferring: (only?: "upload"): boolean =>
      currentConnection()?.traffic?.isTransferring(only) === true,
    /** Moves on if the current node is the one at `endpoint`, which has failed on another connection. */
    avoid: (endpoint: string): Effect.Effect<unknown> =>
      Effect.suspend(() => {
        const connection = currentConnection()
        return connection?.endpoint === endpoint ? leave(connection) : Effect.void
      }),
    /** Returns the current node's `HOST:PORT`. Returns `undefined` if disconnected or using a Unix socket. */
    endpoint: () => {
      const endpoint = currentConnection()?.endpoint
      return endpoint?.includes("/") === true ? undefined : endpoint
    }
  }
})

/** Sends requests to a node, and switches to another node if the connection fails. */
export type Endpoints = Effect.Success<ReturnType<typeof make>>

/** Sends requests, also to a node in this process. */
export type Sender = Omit<Endpoints, "avoid" | "isTransferring"> & {
  /** Whether new calls would wait behind a message that is still on the link. Absent without a link. */
  readonly isTransferring?: Connection.Traffic["isTransferring"]
}
