/**
 * Translates the outcome of a forwarded request for the original caller.
 *
 * If the leader rejects the request, the rejection passes through unchanged. A failure of the connection or
 * of the leader's node becomes `LeaderLost` or `NotLeader`. Without this translation, an error such as
 * `NodeStopped` would make the caller think that the forwarding node had failed.
 * Proof: `test/contracts/MemberConnection.ts`, `test/layers/server/forwarding/FramesForwarded.test.ts`.
 */
import * as Effect from "effect/Effect"
import type { RpcClientError } from "effect/rpc/RpcClientError"
import type { MemberId } from "../../../domain/Ids.ts"
import type { AccessDenied } from "../../../domain/membership/grants/Errors.ts"
import { LeaderLost, NodeStopped, NotLeader } from "../../../domain/replication/engine/Errors.ts"
import {
  ConnectionLost,
  EndpointUnknown,
  EndpointUnreachable,
  RequestDied
} from "../../../domain/server/api/Errors.ts"
import * as FailureMeaning from "../../../domain/server/api/FailureMeaning.ts"
import type * as KvFrame from "../../../domain/server/api/KvFrame.ts"
import type {
  Ask,
  AskFailure,
  MemberConnection
} from "../../../services/server/MemberConnection.ts"

/**
 * The error for a request that was never sent, or that reached a node other than the leader. A retry is safe.
 */
export const noLeader: NotLeader = new NotLeader({ leader: undefined })

type ForwardingFailure = AskFailure | NodeStopped | NotLeader

/**
 * Sends a request to the leader, without retries. If this effect is interrupted, the leader's handler is
 * interrupted too.
 *
 * Fails with `NotLeader` (without a leader id) if the request never reached a leader. Fails with `LeaderLost`
 * if the request was sent but no answer came.
 */
export const ask = <A, E>(
  connection: MemberConnection["Service"],
  leader: MemberId,
  request: Ask<A, E>
): Effect.Effect<A, Rejection<E> | LeaderLost | NotLeader> =>
  Effect.mapError(connection.ask(leader, request), (failure) =>
    isForwardingFailure(failure) ? translate(leader, failure) : (failure as Rejection<E>)
  )

type Rejection<E> = Exclude<E, RpcClientError | AccessDenied>

/** Translates the answer to one call in a batch (`KvFrame`), as {@link ask} does for a whole request. */
export const ofCall = (leader: MemberId, answer: KvFrame.Answer): KvFrame.Answer =>
  isForwardingFailure(answer) ? translate(leader, answer) : answer

const isForwardingFailure = (failure: unknown): failure is ForwardingFailure =>
  (failure instanceof NotLeader && !FailureMeaning.isLate(failure)) ||
  failure instanceof EndpointUnknown ||
  failure instanceof EndpointUnreachable ||
  failure instanceof ConnectionLost ||
  failure instanceof RequestDied ||
  failure instanceof NodeStopped

/**
 * Returns `LeaderLost` if the request may have been applied, and `NotLeader` otherwise. The result omits any
 * leader id that the other node suggested, because that id could point back to this node.
 */
const translate = (leader: MemberId, failure: ForwardingFailure): LeaderLost | NotLeader =>
  FailureMeaning.isOutcomeUnknown(failure)
    ? new LeaderLost({
        leader,
        cause: "cause" in failure ? String(failure.cause) : failure.message
      })
    : noLeader
