/**
 * The checks that run before a handler calls a service. They refuse new requests during a shutdown, and
 * recognize forwarded requests (SPEC §9).
 *
 * A node rejects a forwarded request that is addressed to another member or cluster.
 * Proof: `test/layers/server/forwarding/ForwardingAddressee.test.ts`,
 * `test/layers/server/forwarding/Forwarding.test.ts`, `test/layers/server/rpc/RpcSocket.test.ts`.
 */

import * as Effect from "effect/Effect"
import type * as Headers from "effect/http/Headers"
import type { Caller } from "../../../domain/membership/access/Caller.ts"
import { AccessDenied } from "../../../domain/membership/grants/Errors.ts"
import * as Level from "../../../domain/membership/level/Level.ts"
import { NodeStopped, NotLeader } from "../../../domain/replication/engine/Errors.ts"
import * as ForwardedHeader from "../../../domain/server/api/ForwardedHeader.ts"
import { briefOf, NodeStatus, unreadyOf } from "../../../services/node/NodeStatus.ts"
import * as ClientChoice from "../../../services/server/ClientChoice.ts"
import { ForwardedRequest } from "../../../services/server/ForwardedRequest.ts"
import { RequestCaller } from "../../../services/server/RequestCaller.ts"
import { ConnectionKind } from "./ConnectionKind.ts"
import { RpcDrain } from "./Drain.ts"

export interface RequestMetadata {
  readonly headers: Headers.Headers
}

/**
 * Builds a function that returns why this node starts no request of a caller now: the node is shutting down,
 * or was removed from the cluster. A removed node no longer receives the log, so it would keep serving
 * clients whose access was revoked. The node's operator can still read the node's data.
 */
export const makeRefusalOf = Effect.gen(function* () {
  const drain = yield* RpcDrain
  const status = yield* NodeStatus
  const removal = (): NotLeader | undefined => {
    const unready = unreadyOf(status)
    return unready?.reason === "Removed"
      ? new NotLeader({ leader: undefined, detail: unready.detail })
      : undefined
  }
  return (caller: Caller): NodeStopped | NotLeader | undefined =>
    drain.refusal() ?? (caller._tag === "Client" ? removal() : undefined)
})

/**
 * Builds a function that returns whether another member has sent a request. Members without pins forward to
 * the client port. With pins, the header could only hide a client.
 */
export const makeIsFromPeer = Effect.map(
  NodeStatus,
  (status) =>
    (isMemberConnection: boolean, headers: Headers.Headers): boolean =>
      isMemberConnection ||
      (headers[ForwardedHeader.name] !== undefined && briefOf(status).level < Level.memberPins)
)

/**
 * Marks a request from another member as already forwarded, so that this node does not pass the request to
 * the leader.
 *
 * This rule guards against a removed member, which could send its request to a node that has not learned of
 * the removal. If that node passed the request on, the leader would trust the request as coming from a
 * current member.
 *
 * Current members are not affected, because they contact the leader directly.
 */
const keepLocalIfFromMember = <A, E, R>(request: Effect.Effect<A, E, R>): Effect.Effect<A, E, R> =>
  Effect.flatMap(ConnectionKind, (kind) =>
    kind === "member" ? Effect.provideService(request, ForwardedRequest, true) : request
  )

const noteOthers = Effect.map(ClientChoice.Current, (choice) => {
  if (choice !== undefined) choice.hasOthers = true
})

export const make = Effect.gen(function* () {
  const drain = yield* RpcDrain
  const refusalOf = yield* makeRefusalOf
  const unlessRefused = <A, E, R>(request: Effect.Effect<A, E, R>) =>
    Effect.flatMap(RequestCaller, (caller): Effect.Effect<A, E | NodeStopped | NotLeader, R> => {
      const refusal = refusalOf(caller)
      return refusal === undefined ? request : Effect.fail(refusal)
    })
  // Read the node's identity only once. It is known before requests are served, and never changes.
  const self = (yield* NodeStatus).read()
  const ownMark = ForwardedHeader.valueFor(self)
  /**
   * Adds this node's name to a `NodeStopped` error that has no name yet. The caller may be connected to
   * another node, and needs to know which node stopped.
   *
   * Also turns an `AccessDenied` error into a defect, which `Authorization` catches.
   */
  const withNodeName = <A, E, R>(response: Effect.Effect<A, E, R>) =>
    Effect.catch(
      response,
      (error): Effect.Effect<never, Exclude<E, AccessDenied> | NodeStopped> => {
        if (error instanceof AccessDenied) return Effect.die(error)
        return error instanceof NodeStopped && error.nodeName === undefined
          ? Effect.fail(new NodeStopped({ reason: error.reason, nodeName: self.nodeName }))
          : Effect.fail(error as Exclude<E, AccessDenied>)
      }
    )
  /** Rejects a forwarded request without running it, so that the sender can safely try another node. */
  const notLeader = Effect.fail(new NotLeader({ leader: undefined }))
  return {
    serve: <A, E, R>(
      { headers }: RequestMetadata,
      work: Effect.Effect<A, E, R>
    ): Effect.Effect<A, Exclude<E, AccessDenied> | NodeStopped | NotLeader, R> => {
      const request =
        headers[ClientChoice.headerName] === undefined ? work : Effect.andThen(noteOthers, work)
      const mark = headers[ForwardedHeader.name]
      if (mark === undefined) return withNodeName(unlessRefused(keepLocalIfFromMember(request)))
      if (mark !== ownMark) return notLeader
      // A leader that is shutting down does not start forwarded requests.
      return Effect.suspend(
        (): Effect.Effect<A, Exclude<E, AccessDenied> | NodeStopped | NotLeader, R> =>
          drain.refusal() !== undefined
            ? notLeader
            : withNodeName(Effect.provideService(request, ForwardedRequest, true))
      )
    }
  }
})
