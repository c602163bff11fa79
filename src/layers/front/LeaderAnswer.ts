/**
 * What whoever forwarded a request makes of how it ended at the leader, or on the way there.
 *
 * What the leader refuses is the answer. What is said about the leader itself (it stopped, it does not
 * lead either) is not, because the one who asked did not ask that node. Proof:
 * `test/contracts/MemberConnection.ts`, `test/layers/front/FramesForwarded.test.ts`.
 */
import * as Effect from "effect/Effect"
import type { RpcClientError } from "effect/rpc/RpcClientError"
import {
  ConnectionLost,
  EndpointUnknown,
  EndpointUnreachable,
  RequestDied
} from "../../domain/api/Errors.ts"
import * as FailureMeaning from "../../domain/api/FailureMeaning.ts"
import type * as KvFrame from "../../domain/api/KvFrame.ts"
import { LeaderLost, NodeStopped, NotLeader } from "../../domain/engine/Errors.ts"
import type { AccessDenied } from "../../domain/grants/Errors.ts"
import type { MemberId } from "../../domain/Ids.ts"
import type { Ask, AskFailure, MemberConnection } from "../../services/front/MemberConnection.ts"

/** Nothing was sent, or where it was sent to nobody leads: another attempt does no harm. */
const nobody = new NotLeader({ leader: undefined })

type OfTheWay = AskFailure | NodeStopped | NotLeader

/**
 * Sends a request to the leader, once. Interrupting this effect interrupts the request at the leader.
 *
 * Fails with a `NotLeader` that names no leader if nothing was sent, or if that member does not lead either.
 * Fails with `LeaderLost` if the request was sent and no answer came.
 */
export const ask = <A, E>(
  connection: MemberConnection["Service"],
  leader: MemberId,
  request: Ask<A, E>
): Effect.Effect<A, Rejection<E> | LeaderLost | NotLeader> =>
  Effect.mapError(connection.ask(leader, request), (failure) =>
    isOfTheWay(failure) ? told(leader, failure) : (failure as Rejection<E>)
  )

type Rejection<E> = Exclude<E, RpcClientError | AccessDenied>

/** The same of one call of a frame, which has its answer inside that of the frame. */
export const ofCall = (leader: MemberId, answer: KvFrame.Answer): KvFrame.Answer =>
  isOfTheWay(answer) ? told(leader, answer) : answer

const isOfTheWay = (failure: unknown): failure is OfTheWay =>
  failure instanceof NotLeader ||
  failure instanceof EndpointUnknown ||
  failure instanceof EndpointUnreachable ||
  failure instanceof ConnectionLost ||
  failure instanceof RequestDied ||
  failure instanceof NodeStopped

/** Where the other node would have turned is no help: it may be back here. */
const told = (leader: MemberId, failure: OfTheWay): LeaderLost | NotLeader =>
  FailureMeaning.isOpen(failure)
    ? new LeaderLost({
        leader,
        cause: "cause" in failure ? String(failure.cause) : failure.message
      })
    : nobody
