/**
 * Campaigning and voting (Raft thesis §3.4, §3.6.1, §9.6).
 *
 * A member votes at most once in a term, and never for a candidate whose log lacks a committed entry.
 * Proof: `paper.test.ts`, `Simulation.test.ts`.
 */
import type { MemberId, Term } from "../../Ids.ts"
import * as Membership from "./Membership.ts"
import type { PreVote, PreVoteResponse, Vote, VoteResponse } from "./Message.ts"
import * as Position from "./Position.ts"
import * as Quorum from "./Quorum.ts"
import { broadcastAppend } from "./Replication.ts"
import type { Candidate, PreCandidate } from "./Role.ts"
import {
  hasMembershipToApply,
  isPromotable,
  leaderOf,
  type State,
  send,
  votersOf
} from "./State.ts"
import { becomeCandidate, becomeFollower, becomeLeader, becomePreCandidate } from "./Transitions.ts"

/** Why a member campaigns: its election timeout expired, or the leader asked it to take over. */
export type Reason = "timeout" | "transfer"

/**
 * Starts a campaign. Does nothing if this member already leads, is a learner, was removed, or has a
 * committed membership change that it has not applied yet.
 */
export function campaign(state: State, reason: Reason): void {
  if (state.role._tag === "Leader" || !isPromotable(state) || hasMembershipToApply(state)) return
  // The pre-vote keeps a partitioned member from disturbing the leader. A leadership transfer skips the
  // pre-vote, because the leader itself has asked for this election.
  if (state.options.preVote && reason === "timeout") requestPreVotes(state)
  else requestVotes(state, reason)
}

function requestPreVotes(state: State): void {
  const { last } = state.log
  becomePreCandidate(state)
  const from = state.id
  const term = Position.nextTerm(state.term)
  for (const to of Membership.allVoters(state.membership)) {
    if (to === from) grant(state, "PreVoteResponse", { from, term })
    else send(state, { _tag: "PreVote", from, to, term, last })
  }
}

function requestVotes(state: State, reason: Reason): void {
  const { last } = state.log
  becomeCandidate(state)
  const { id: from, term } = state
  const isTransfer = reason === "transfer"
  for (const to of Membership.allVoters(state.membership)) {
    if (to === from) grant(state, "VoteResponse", { from, term })
    else send(state, { _tag: "Vote", from, to, term, last, isTransfer })
  }
}

type AnswerTag = (VoteResponse | PreVoteResponse)["_tag"]

/**
 * Grants a vote. A candidate also sends its own vote to itself as a message, so that this vote is counted
 * only once it is on disk.
 */
function grant(
  state: State,
  _tag: AnswerTag,
  { from: to, term }: { readonly from: MemberId; readonly term: Term }
): void {
  send(state, { _tag, from: state.id, to, term, granted: true, committed: undefined })
}

/**
 * Refuses a vote. The response also tells the candidate the last entry that this member knows to be
 * committed. `learnCommitted` explains why the candidate needs that.
 */
export function refuse(state: State, _tag: AnswerTag, to: MemberId): void {
  const { id: from, log, plantedBug, term } = state
  const committed = plantedBug === "refusesWithoutCommitted" ? undefined : log.lastCommitted
  send(state, { _tag, from, to, term, granted: false, committed })
}

/**
 * Handles a vote request of the current term. A learner responds too, because the candidate might have a
 * newer configuration in which the learner is a voter.
 */
export function handleVote(state: State, message: Vote): void {
  const mayVote =
    state.vote === message.from || (state.vote === undefined && leaderOf(state) === undefined)
  if ((mayVote || state.plantedBug === "votesTwice") && hasUpToDateLog(state, message.last)) {
    state.ticksSinceElection = 0
    state.vote = message.from
    grant(state, "VoteResponse", message)
  } else {
    refuse(state, "VoteResponse", message.from)
  }
}

/**
 * Handles a pre-vote request. Granting it changes no state, and the voter can still vote for another
 * candidate.
 *
 * A response that grants the pre-vote carries the term from the request instead of the voter's own term. The
 * voter's term might be lower than the candidate's, and the candidate ignores responses from a lower term.
 */
export function handlePreVote(state: State, message: PreVote): void {
  const mayVote =
    message.term > state.term ||
    state.vote === message.from ||
    (state.vote === undefined && leaderOf(state) === undefined)
  if (mayVote && hasUpToDateLog(state, message.last)) grant(state, "PreVoteResponse", message)
  else refuse(state, "PreVoteResponse", message.from)
}

/**
 * Returns whether the leader was in contact recently. While that is true, this member ignores candidates
 * (thesis §4.2.3).
 */
export const isLeaderHeard = (state: State): boolean =>
  state.options.checkQuorum &&
  leaderOf(state) !== undefined &&
  state.ticksSinceElection < state.options.electionTicks

export function handleVoteResponse(
  state: State,
  candidate: Candidate,
  message: VoteResponse
): void {
  switch (countVote(state, candidate, message)) {
    case "won":
      becomeLeader(state)
      if (state.role._tag === "Leader") broadcastAppend(state, state.role)
      break
    case "lost":
      becomeFollower(state, state.term, undefined)
      break
  }
}

/**
 * Counts a response to the pre-vote. A granted pre-vote is valid only if it is for the next term. A grant for
 * the current term is a late answer to an earlier pre-vote. `Step.ts` does not filter out such an answer, so
 * this function ignores it. Counting the answer could start an election that deposes a working leader.
 */
export function handlePreVoteResponse(
  state: State,
  candidate: PreCandidate,
  message: PreVoteResponse
): void {
  if (message.granted && message.term !== Position.nextTerm(state.term)) return
  switch (countVote(state, candidate, message)) {
    case "won":
      requestVotes(state, "timeout")
      break
    case "lost":
      becomeFollower(state, state.term, undefined)
      break
  }
}

/**
 * Advances this member's commit index using the refusal of a vote or pre-vote. The refusal names the last
 * entry that the voter knows to be committed. If this member's log holds that entry, the commit index rises
 * to the entry's index.
 *
 * This prevents a deadlock. Suppose that an entry removes voter V, and only V knows that the entry is
 * committed. V never campaigns, and it refuses candidates with shorter logs. The candidates still count V as
 * a voter and need its vote, so no election could succeed. With this function, the candidates learn from V's
 * refusal that the removal is committed.
 *
 * A candidate steps down when it learns of a committed membership change, because the change might have
 * removed the candidate.
 */
export function learnCommitted(state: State, { committed }: VoteResponse | PreVoteResponse): void {
  const { log, plantedBug, role } = state
  if (role._tag === "Leader" || committed === undefined) return
  const hasEntry =
    log.matches(committed) ||
    (plantedBug === "learnsCommittedOfAnyTerm" && committed.index <= log.last.index)
  if (!hasEntry || committed.index <= log.committed) return
  log.commitThrough(committed.index)
  if (role._tag !== "Follower" && hasMembershipToApply(state)) {
    becomeFollower(state, state.term, undefined)
  }
}

/** Records a vote and returns the tally. Only the first response of each voter counts. */
function countVote(
  state: State,
  { votes }: { readonly votes: Map<MemberId, boolean> },
  message: VoteResponse | PreVoteResponse
): Quorum.VoteResult {
  if (!votes.has(message.from)) votes.set(message.from, message.granted)
  return Quorum.voteResult(votersOf(state), votes)
}

const hasUpToDateLog = (state: State, last: Position.Position): boolean =>
  state.log.isUpToDate(last) || state.plantedBug === "votesForAnyLog"
