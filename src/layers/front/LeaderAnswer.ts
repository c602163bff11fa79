/**
 * What whoever forwarded a request makes of how it ended at the leader, or on the way there.
 *
 * What the leader refuses is the answer. What is said about the leader itself (it stopped, it does not
 * lead either) is not, because the one who asked did not ask that node. Proof:
 * `test/contracts/LeaderConnection.ts`, `test/layers/front/FramesForwarded.test.ts`.
 */
import * as Effect from "effect/Effect"
import {
  ConnectionLost,
  EndpointUnknown,
  EndpointUnreachable,
  RequestDied
} from "../../domain/api/Errors.ts"
import * as FailureMeaning from "../../domain/api/FailureMeaning.ts"
import type * as KvFrame from "../../domain/api/KvFrame.ts"
import { LeaderLost, NodeStopped, NotLeader } from "../../domain/engine/Errors.ts"
import type { MemberId } from "../../domain/Ids.ts"
import type { AskFailure } from "../../services/front/MemberConnection.ts"

/** Nothing was sent, or where it was sent to nobody leads: another attempt does no harm. */
const nobody = new NotLeader({ leader: undefined })

type OfTheWay = AskFailure | NodeStopped | NotLeader

/** Hands on what is about the request, and translates what is about the leader. */
export const of = <A, E>(
  leader: MemberId,
  asked: Effect.Effect<A, E | AskFailure>
): Effect.Effect<A, E | LeaderLost | NotLeader> =>
  Effect.catch(asked, (failure) =>
    Effect.fail(isOfTheWay(failure) ? told(leader, failure) : (failure as E))
  )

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
