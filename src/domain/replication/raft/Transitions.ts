/**
 * The role transitions of a member (Raft thesis figure 3.3, §9.6).
 *
 * A term has at most one leader. A member becomes a candidate only by starting a new term and voting for
 * itself, and only a candidate becomes leader.
 * Proof: `Raft.test.ts`, `Simulation.test.ts`.
 */
import type { MemberId, Term } from "../../Ids.ts"
import { invariant } from "../../Invariant.ts"
import * as Membership from "./Membership.ts"
import * as Position from "./Position.ts"
import { Progress } from "./Progress.ts"
import { ReadQueue } from "./ReadQueue.ts"
import { appendOwn } from "./Replication.ts"
import type { Leader } from "./Role.ts"
import type { State } from "./State.ts"

/** Becomes a follower in `term`. `leader` is `undefined` if the leader is not known yet. */
export function becomeFollower(state: State, term: Term, leader: MemberId | undefined): void {
  enterTerm(state, term)
  state.role = { _tag: "Follower", leader }
}

/** Becomes a pre-candidate. The term, the vote and the election timer do not change. */
export function becomePreCandidate(state: State): void {
  invariant(state.role._tag !== "Leader", "a leader does not campaign")
  state.role = { _tag: "PreCandidate", votes: new Map() }
}

/** Makes this member a candidate: it enters the next term and votes for itself. */
export function becomeCandidate(state: State): void {
  invariant(state.role._tag !== "Leader", "a leader does not campaign")
  enterTerm(state, Position.nextTerm(state.term))
  state.vote = state.id
  state.role = { _tag: "Candidate", votes: new Map() }
}

/**
 * Becomes leader and appends a noop. The noop is needed because a leader can commit earlier entries only by
 * committing an entry of its own term.
 */
export function becomeLeader(state: State): void {
  invariant(state.role._tag === "Candidate", "only a candidate becomes leader")
  enterTerm(state, state.term)
  const { log } = state
  const leader: Leader = {
    _tag: "Leader",
    progress: new Map(
      Membership.allMembers(state.membership).map((id) => [id, initialProgress(state, id)])
    ),
    ticksSinceHeartbeat: 0,
    ticks: 0,
    appendedBytes: 0,
    transferee: undefined,
    // Any unapplied entry might be a membership change. Instead of scanning the log, refuse new changes until
    // all existing entries are applied.
    membershipPendingUntil: log.lastIndex,
    uncommittedBytes: 0,
    reads: new ReadQueue(),
    earlyReads: []
  }
  state.role = leader
  const index = Position.after(log.lastIndex)
  appendOwn(state, leader, [{ term: state.term, index, kind: "noop", data: new Uint8Array(0) }])
}

function initialProgress(state: State, id: MemberId): Progress {
  const { inflightMessagesMax, inflightBytesMax } = state.options
  const { lastIndex } = state.log
  const isSelf = id === state.id
  const progress = new Progress({
    match: isSelf ? lastIndex : Position.noIndex,
    next: Position.after(lastIndex),
    isRecentlyActive: isSelf,
    limits: { messagesMax: inflightMessagesMax, bytesMax: inflightBytesMax }
  })
  if (isSelf) progress.becomeReplicate()
  return progress
}

/** Clears the vote if the term changes, and always resets the election timer. */
function enterTerm(state: State, term: Term): void {
  invariant(term >= state.term, "the term never decreases")
  if (term > state.term) {
    state.term = term
    state.vote = undefined
  }
  state.ticksSinceElection = 0
  state.electionTimeoutTicks = undefined
}
