/**
 * Translates transport failures into the errors that a node's own services use. A write that was never sent
 * fails with `NotLeader`. A write that was sent but got no response fails with `LeaderLost`.
 *
 * A write that may have been applied is never reported as `NotLeader`. Proof:
 * `test/layers/client/ClientFailure.test.ts`.
 */

import * as Explanation from "../../domain/Explanation.ts"
import { LeaderLost, NotLeader } from "../../domain/replication/engine/Errors.ts"
import type {
  ConnectionLost,
  EndpointUnreachable,
  RequestDied,
  WriteOutcomeUnknown
} from "../../domain/server/api/Errors.ts"
import * as FailureMeaning from "../../domain/server/api/FailureMeaning.ts"

type Unsent = EndpointUnreachable
type Lost = ConnectionLost | RequestDied | WriteOutcomeUnknown
type TransportFailure = Unsent | Lost

export interface Failure {
  readonly _tag: string
}

const lostTags = ["ConnectionLost", "RequestDied", "WriteOutcomeUnknown"]
const isLost = (failure: Failure): failure is Lost => lostTags.includes(failure._tag)
const isUnsent = (failure: Failure): failure is Unsent => failure._tag === "EndpointUnreachable"

/** Describes a failure for an error that quotes it, and that gives its own advice on an unknown outcome. */
export const causeOf = (failure: Failure & { readonly message: string }): string =>
  FailureMeaning.isOutcomeUnknown(failure) ? Explanation.of(failure).finding : failure.message

const notLeader = (detail: string) => new NotLeader({ leader: undefined, detail })

/** Translates the failure of a write. `LeaderLost.leader` is 0, because a client does not know the leader. */
export const ofWrite = <F extends Failure>(
  failure: F
): Exclude<F, TransportFailure> | NotLeader | LeaderLost => {
  if (isUnsent(failure)) return notLeader(failure.message)
  if (isLost(failure)) return new LeaderLost({ leader: 0, cause: causeOf(failure) })
  return failure as Exclude<F, TransportFailure>
}

/**
 * Translates the failure of a read. Every transport failure becomes `NotLeader`, because that error tells the
 * caller that a retry is safe.
 */
export const ofQuestion = <F extends Failure>(
  failure: F
): Exclude<F, TransportFailure | LeaderLost> | NotLeader =>
  isUnsent(failure) || isLost(failure) || failure instanceof LeaderLost
    ? notLeader(causeOf(failure))
    : (failure as Exclude<F, TransportFailure | LeaderLost>)
