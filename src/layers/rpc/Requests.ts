/**
 * What every handler does with a request before it is one of a service: it is counted, so that a stop
 * lets it finish, and one that another node has handed on is known as such (SPEC §9).
 *
 * What must never happen: a request begun that was handed on to another member, or to one of another
 * cluster. Proof: `test/layers/front/ForwardingAddressee.test.ts`, `test/layers/front/Forwarding.test.ts`,
 * `test/layers/rpc/RpcSocket.test.ts`.
 */
import * as Effect from "effect/Effect"
import type * as Headers from "effect/http/Headers"
import * as ForwardedHeader from "../../domain/api/ForwardedHeader.ts"
import { NodeStopped, NotLeader } from "../../domain/engine/Errors.ts"
import { AccessDenied } from "../../domain/grants/Errors.ts"
import { ForwardedRequest } from "../../services/front/ForwardedRequest.ts"
import { NodeStatus } from "../../services/node/NodeStatus.ts"
import { RequestCaller } from "../../services/rpc/RequestCaller.ts"
import * as MonotonicClock from "../MonotonicClock.ts"
import { ConnectionKind } from "./ConnectionKind.ts"
import { RpcDrain } from "./Drain.ts"

interface Received {
  readonly headers: Headers.Headers
}

/** How long a node relies on what it last knew of its removal. */
const lookMillis = 250

/**
 * Rejects clients at a node that was removed: it does not hear any more whose access is removed. Its operator
 * can still read what it has.
 */
const makeUnlessOutdated = Effect.gen(function* () {
  const { read } = yield* NodeStatus
  const nowMillis = yield* MonotonicClock.now
  let lookedAt = Number.NEGATIVE_INFINITY
  let removal: NotLeader | undefined
  const look = () => {
    if (nowMillis() - lookedAt < lookMillis) return
    lookedAt = nowMillis()
    const { unready } = read()
    removal =
      unready?.reason === "Removed"
        ? new NotLeader({ leader: undefined, detail: unready.detail })
        : undefined
  }
  return <A, E, R>(request: Effect.Effect<A, E, R>): Effect.Effect<A, E | NotLeader, R> =>
    Effect.flatMap(RequestCaller, (caller): Effect.Effect<A, E | NotLeader, R> => {
      if (caller._tag !== "Client") return request
      look()
      return removal === undefined ? request : Effect.fail(removal)
    })
})

/**
 * A member asks the leader itself. What it asks here is not forwarded: it may have been removed, which this
 * node has yet to apply, and would speak in the name of this one.
 */
const unlessOfMember = <A, E, R>(request: Effect.Effect<A, E, R>): Effect.Effect<A, E, R> =>
  Effect.flatMap(ConnectionKind, (kind) =>
    kind === "member" ? Effect.provideService(request, ForwardedRequest, true) : request
  )

export const make = Effect.gen(function* () {
  const drain = yield* RpcDrain
  const unlessOutdated = yield* makeUnlessOutdated
  // Admitted before it serves anybody, and the same for as long as it runs.
  const self = (yield* NodeStatus).read()
  const ownMark = ForwardedHeader.valueFor(self)
  /**
   * Why it has stopped may be its disk, and whoever is told may have asked another node. Who judges requests
   * catches a refusal.
   */
  const named = <A, E, R>(served: Effect.Effect<A, E, R>) =>
    Effect.catch(served, (error): Effect.Effect<never, Exclude<E, AccessDenied> | NodeStopped> => {
      if (error instanceof AccessDenied) return Effect.die(error)
      return error instanceof NodeStopped && error.nodeName === undefined
        ? Effect.fail(new NodeStopped({ reason: error.reason, nodeName: self.nodeName }))
        : Effect.fail(error as Exclude<E, AccessDenied>)
    })
  /** Nothing was begun: whoever asked may try the next one. */
  const nobody = Effect.fail(new NotLeader({ leader: undefined }))
  return {
    serve: <A, E, R>(
      { headers }: Received,
      request: Effect.Effect<A, E, R>
    ): Effect.Effect<A, Exclude<E, AccessDenied> | NodeStopped | NotLeader, R> => {
      const mark = headers[ForwardedHeader.name]
      if (mark === undefined) return named(drain.serve(unlessOutdated(unlessOfMember(request))))
      if (mark !== ownMark) return nobody
      // A leader that is stopping begins nothing.
      return Effect.suspend(
        (): Effect.Effect<A, Exclude<E, AccessDenied> | NodeStopped | NotLeader, R> =>
          drain.isDraining()
            ? nobody
            : named(drain.serve(Effect.provideService(request, ForwardedRequest, true)))
      )
    }
  }
})
