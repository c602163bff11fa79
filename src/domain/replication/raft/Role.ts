/**
 * The roles of a member, each with the state that only this role has.
 *
 * `Transitions.ts` always replaces the whole role object, so no state survives from an earlier leadership or
 * candidacy.
 */
import type { LogIndex, MemberId } from "../../Ids.ts"
import type { ReadRequest } from "./Message.ts"
import type { Progress } from "./Progress.ts"
import type { ReadQueue } from "./ReadQueue.ts"

/**
 * A member that follows a leader. There is no separate role for learners: a learner is a follower that the
 * configuration lists in `learners`.
 */
export interface Follower {
  readonly _tag: "Follower"
  leader: MemberId | undefined
}

/** A pre-candidate checks whether it would win an election before it starts a new term. */
export interface PreCandidate {
  readonly _tag: "PreCandidate"
  readonly votes: Map<MemberId, boolean>
}

export interface Candidate {
  readonly _tag: "Candidate"
  readonly votes: Map<MemberId, boolean>
}

export interface Leader {
  readonly _tag: "Leader"
  /** The progress of each member, including the leader, ordered by id. */
  progress: ReadonlyMap<MemberId, Progress>
  ticksSinceHeartbeat: number
  /** The ticks of this term. */
  ticks: number
  /** The size of all entries of this term, as measured by `Entry.bytesOf`. */
  appendedBytes: number
  /** The target of a leadership transfer. No proposal is accepted while it is set. */
  transferee: MemberId | undefined
  /** No membership change is accepted until this index has been applied. */
  membershipPendingUntil: LogIndex
  /**
   * The total data size of the entries that were appended in this term and are not applied yet.
   *
   * This estimate can be too low, but never too high. The leader adds only the entries of this term, but
   * subtracts every applied entry, including those of earlier terms.
   */
  uncommittedBytes: number
  readonly reads: ReadQueue
  /** Reads that arrived before any entry was committed in this term (thesis §6.4, step 1). */
  earlyReads: Array<ReadRequest>
}

export type Role = Follower | PreCandidate | Candidate | Leader
