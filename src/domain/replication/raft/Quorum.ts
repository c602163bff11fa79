/**
 * Computes what a majority has acknowledged or decided, in a simple configuration or in both halves of a
 * joint configuration (Raft thesis §3.5, §4.3).
 *
 * Two disjoint sets of voters can never both form a quorum.
 * Proof: `Quorum.test.ts`, against a model that tries every subset.
 */
import type { LogIndex, MemberId } from "../../Ids.ts"

/** The voters of a configuration; `votersOutgoing` is empty unless it is joint. */
export interface JointVoters {
  readonly voters: ReadonlyArray<MemberId>
  readonly votersOutgoing: ReadonlyArray<MemberId>
}

/** An election is `pending` while the missing votes could still change the result. */
export type VoteResult = "won" | "lost" | "pending"

/**
 * The result of {@link majorityIndex} for an empty set of voters. It is infinite, because an empty set must
 * not limit the commit index.
 */
export const everyIndex = Number.POSITIVE_INFINITY as LogIndex

/**
 * Returns the highest index that has been acknowledged by a majority of the incoming voters and, in a joint
 * configuration, also by a majority of the outgoing voters.
 */
export function committedIndex(
  joint: JointVoters,
  acknowledged: (id: MemberId) => LogIndex | undefined
): LogIndex {
  const incoming = majorityIndex(joint.voters, acknowledged)
  if (joint.votersOutgoing.length === 0) return incoming
  const outgoing = majorityIndex(joint.votersOutgoing, acknowledged)
  return incoming < outgoing ? incoming : outgoing
}

/** Returns whether `members` include a majority of both the incoming and the outgoing voters. */
export const isOf = (joint: JointVoters, members: ReadonlyArray<MemberId>): boolean =>
  voteResult(joint, new Map(members.map((id) => [id, true]))) === "won"

/**
 * A candidate must win among both the incoming and the outgoing voters. The candidate loses the election if
 * it loses in either set.
 */
export function voteResult(joint: JointVoters, votes: ReadonlyMap<MemberId, boolean>): VoteResult {
  const incoming = majorityVote(joint.voters, votes)
  const outgoing = majorityVote(joint.votersOutgoing, votes)
  if (incoming === outgoing) return incoming
  return incoming === "lost" || outgoing === "lost" ? "lost" : "pending"
}

/**
 * Returns the highest index that a majority of `voters` has acknowledged. A voter that has acknowledged
 * nothing counts as index 0.
 */
export function majorityIndex(
  voters: ReadonlyArray<MemberId>,
  acknowledged: (id: MemberId) => LogIndex | undefined
): LogIndex {
  if (voters.length === 0) return everyIndex
  const indexes = voters.map((id): number => acknowledged(id) ?? 0).sort((a, b) => b - a)
  return indexes[majorityOf(voters) - 1] as LogIndex
}

/** Returns the result of an election among one set of voters. If the set is empty, the result is `won`. */
export function majorityVote(
  voters: ReadonlyArray<MemberId>,
  votes: ReadonlyMap<MemberId, boolean>
): VoteResult {
  let grantedCount = 0
  let missingCount = 0
  for (const id of voters) {
    const vote = votes.get(id)
    if (vote === undefined) missingCount++
    else if (vote) grantedCount++
  }
  if (voters.length === 0 || grantedCount >= majorityOf(voters)) return "won"
  return grantedCount + missingCount >= majorityOf(voters) ? "pending" : "lost"
}

const majorityOf = (voters: ReadonlyArray<MemberId>): number => Math.floor(voters.length / 2) + 1
