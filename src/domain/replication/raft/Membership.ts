/**
 * The configuration of a group, as immutable data: its voters, learners and outgoing voters.
 *
 * A configuration is joint while `votersOutgoing` is not empty. A joint configuration has two halves,
 * `voters` and `votersOutgoing`, and every decision needs a majority of each half (Raft thesis §4.3).
 *
 * A member is never both a voter and a learner. The module `MembershipChange` derives one configuration from
 * another. Proof: `MembershipChange.test.ts`.
 */
import type { MemberId } from "../../Ids.ts"

/**
 * **Invariants**
 * 1. Every list is sorted and has no duplicates.
 * 2. `learners` shares no member with `voters` or `votersOutgoing`.
 * 3. `learnersNext` is a subset of `votersOutgoing`, shares no member with `voters`, and is empty
 *    unless the configuration is joint.
 * 4. `autoLeave` is false unless the configuration is joint.
 */
export interface Membership {
  /** The voters. In a joint configuration, these are the new (incoming) voters. */
  readonly voters: ReadonlyArray<MemberId>
  /** The voters from before the change. The list is empty unless the configuration is joint. */
  readonly votersOutgoing: ReadonlyArray<MemberId>
  readonly learners: ReadonlyArray<MemberId>
  /** Outgoing voters that become learners when the group leaves the joint configuration. */
  readonly learnersNext: ReadonlyArray<MemberId>
  /**
   * If true, the leader automatically ends the joint configuration after applying the entry that began the
   * configuration.
   */
  readonly autoLeave: boolean
}

/** The configuration of a new node, until it receives a snapshot or the entries that add the members. */
export const empty: Membership = {
  voters: [],
  votersOutgoing: [],
  learners: [],
  learnersNext: [],
  autoLeave: false
}

/** Creates a configuration that is not joint. */
export const make = (
  voters: Iterable<MemberId>,
  learners: Iterable<MemberId> = []
): Membership => ({
  ...empty,
  voters: sorted(voters),
  learners: sorted(learners)
})

export const isJoint = (membership: Membership): boolean => membership.votersOutgoing.length > 0

/** Returns whether the member is an incoming or an outgoing voter. */
export const isVoter = (membership: Membership, id: MemberId): boolean =>
  membership.voters.includes(id) || membership.votersOutgoing.includes(id)

export const isLearner = (membership: Membership, id: MemberId): boolean =>
  membership.learners.includes(id)

/** Returns whether `id` is a voter or a learner. */
export const isMember = (membership: Membership, id: MemberId): boolean =>
  isVoter(membership, id) || isLearner(membership, id)

/** Returns the incoming and the outgoing voters. */
export const allVoters = (membership: Membership): ReadonlyArray<MemberId> =>
  isJoint(membership)
    ? sorted([...membership.voters, ...membership.votersOutgoing])
    : membership.voters

/** Returns every member that receives the log: the voters of both halves and the learners. */
export const allMembers = (membership: Membership): ReadonlyArray<MemberId> =>
  sorted([...membership.voters, ...membership.votersOutgoing, ...membership.learners])

/** Returns whether this member is the only voter. */
export const isAlone = (membership: Membership, id: MemberId): boolean =>
  membership.voters.length === 1 && membership.voters[0] === id && !isJoint(membership)

/** Returns the ids in ascending order, without duplicates. */
export function sorted(ids: Iterable<MemberId>): ReadonlyArray<MemberId> {
  return [...new Set(ids)].sort((a, b) => a - b)
}
