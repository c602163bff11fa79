/**
 * Decides whether a membership change is allowed, and builds the change to propose (SPEC §15).
 *
 * The decision is based on the leader's applied state and on the progress of the other members. The caller
 * proposes the change. These rules apply:
 * - A voter is removed only if a majority of the remaining voters is reachable.
 * - A wiped node is never mistaken for the member that it used to be.
 * - A learner becomes a voter only if it lacks at most `lagMax` committed entries.
 *
 * Proof: `test/domain/membership/members/Administration.test.ts`.
 */
import * as Result from "effect/Result"
import * as Endpoint from "../../Endpoint.ts"
import type { Incarnation, LogIndex, MemberId, NodeName, Pin } from "../../Ids.ts"
import type { Introduction } from "../../replication/peer/Introduction.ts"
import * as Membership from "../../replication/raft/Membership.ts"
import type { MembershipChange } from "../../replication/raft/MembershipChange.ts"
import * as Level from "../level/Level.ts"
import * as Errors from "./Errors.ts"
import * as Lag from "./Lag.ts"
import { type Member, withJoining } from "./Member.ts"
import * as Members from "./Members.ts"

/** The state from which the leader decides whether a membership change is allowed. */
export interface Facts {
  readonly members: Members.Members
  readonly self: MemberId
  readonly commit: LogIndex
  /** Returns the last index that the member is known to have. */
  readonly matchOf: (id: MemberId) => LogIndex | undefined
  readonly isReachable: (id: MemberId) => boolean
  readonly isFallingBehind: (id: MemberId) => boolean
  /** Whether the cluster has DEKs, which every member must be able to use. */
  readonly isEncrypted: boolean
  /** A learner can be promoted only if it lacks at most this many committed entries. */
  readonly lagMax: number
  /**
   * The pin (public key hash) of the joining node. This field is used only if the node's introduction has no
   * pin. A cluster needs the field only if it records its members' pins.
   */
  readonly newcomerPin?: Pin | undefined
}

export interface Proposal {
  readonly _tag: "Propose"
  readonly member: Member
  readonly change: MembershipChange
}

/** The entry to propose, or `Done` if the change has already been made. */
export type Step = Proposal | { readonly _tag: "Done"; readonly member: Member }

/** A node to add. `introduction` is the node's request to join, if the node has sent one. */
export interface Newcomer {
  readonly nodeName: NodeName
  readonly address: Endpoint.Endpoint
  readonly introduction: Introduction | undefined
  /** If true, the node is to stay a learner. */
  readonly learner?: boolean | undefined
}

/** Why a node cannot be added as a learner. */
export type AddRefusal =
  | Errors.MemberNameTaken
  | Errors.MemberAddressTaken
  | Errors.NodeNotIntroduced
  | Errors.NodeAtAnotherAddress
  | Errors.PeerNotEncryptionCapable

/**
 * Builds the change that adds a learner, or that records another role for a learner. Returns `Done` if the
 * node is already a member at this address, and nothing is left to record.
 */
export function add(facts: Facts, newcomer: Newcomer): Result.Result<Step, AddRefusal> {
  const { introduction, nodeName } = newcomer
  const existing = Members.memberOf(facts.members, nodeName)
  const isJoining = newcomer.learner !== true && facts.members.level >= Level.joiningLearners
  if (existing !== undefined) {
    const difference = differenceOf(existing, newcomer)
    if (difference !== undefined) {
      const memberId = existing.id
      return Result.fail(new Errors.MemberNameTaken({ nodeName, memberId, difference }))
    }
    const isRecorded = isJoining === (existing.isJoining === true)
    if (isRecorded || !isLearner(facts, existing)) {
      return Result.succeed({ _tag: "Done", member: existing })
    }
    const member = withJoining(existing, isJoining)
    return Result.succeed(propose(member, "addLearner", [member]))
  }
  const address = Endpoint.format(newcomer.address)
  const neighbour = [...facts.members.byId.values()].find((member) => isAt(member, address))
  if (neighbour !== undefined) {
    return Result.fail(new Errors.MemberAddressTaken({ address, nodeName: neighbour.nodeName }))
  }
  if (introduction === undefined) {
    return Result.fail(new Errors.NodeNotIntroduced({ nodeName, address }))
  }
  const introduced = Endpoint.format(introduction.address)
  if (introduced !== address) {
    return Result.fail(new Errors.NodeAtAnotherAddress({ nodeName, address, introduced }))
  }
  if (facts.isEncrypted && !introduction.hasKek) {
    return Result.fail(
      new Errors.PeerNotEncryptionCapable({ nodeName, reason: { _tag: "EncryptionOff" } })
    )
  }
  const id = facts.members.nextMemberId
  const { incarnation } = introduction
  const pin = introduction.pin ?? facts.newcomerPin
  const member = withJoining(
    { id, nodeName, incarnation, address: newcomer.address, pin },
    isJoining
  )
  return Result.succeed(propose(member, "addLearner", [member]))
}

/** Why a member cannot be promoted to voter. */
export type PromoteRefusal = Errors.MemberUnknown | Errors.NotALearner | Errors.LearnerLagging

export const promote = (facts: Facts, nodeName: NodeName): Result.Result<Step, PromoteRefusal> =>
  Result.flatMap(findMember(facts, nodeName), (member): Result.Result<Step, PromoteRefusal> => {
    if (!isLearner(facts, member)) return Result.fail(new Errors.NotALearner({ nodeName }))
    if (lagOf(facts, member) > facts.lagMax) return Result.fail(lagging(facts, member))
    return Result.succeed(propose(member, "addVoter"))
  })

/**
 * Builds the change that promotes the new learner, which is the last step of adding a member. Returns `Done`
 * if another caller has promoted the learner in the meantime, or has recorded that it stays a learner.
 */
export function promoteAdded(facts: Facts, member: Member): Result.Result<Step, PromoteRefusal> {
  const row = facts.members.byId.get(member.id)
  if (row === undefined) return Result.fail(unknownMember(facts, member.nodeName))
  const isWanted = member.isJoining === undefined || row.isJoining === true
  return isLearner(facts, member) && isWanted
    ? promote(facts, member.nodeName)
    : Result.succeed({ _tag: "Done", member })
}

/** Returns the refusal for a learner that has not caught up. */
export const lagging = (facts: Facts, member: Member): Errors.LearnerLagging =>
  new Errors.LearnerLagging({
    nodeName: member.nodeName,
    lag: lagOf(facts, member),
    lagMax: facts.lagMax,
    ...(facts.members.byId.get(member.id)?.isJoining && { isJoining: true }),
    ...(facts.isFallingBehind(member.id) && { isFallingBehind: true })
  })

/** Why a member cannot be removed. */
export type RemoveRefusal = Errors.MemberUnknown | Errors.LastVoter | Errors.QuorumWouldBeLost

export const remove = (facts: Facts, nodeName: NodeName): Result.Result<Proposal, RemoveRefusal> =>
  Result.flatMap(findMember(facts, nodeName), (member): Result.Result<Proposal, RemoveRefusal> => {
    const { configuration } = facts.members
    if (!Membership.isVoter(configuration, member.id)) {
      return Result.succeed(propose(member, "remove"))
    }
    const remainingVoters = configuration.voters.filter((id) => id !== member.id)
    if (remainingVoters.length === 0) return Result.fail(new Errors.LastVoter({ nodeName }))
    const reachableCount = remainingVoters.filter(
      (id) => id === facts.self || facts.isReachable(id)
    ).length
    if (reachableCount <= remainingVoters.length / 2) {
      const voterCount = remainingVoters.length
      return Result.fail(new Errors.QuorumWouldBeLost({ nodeName, voterCount, reachableCount }))
    }
    return Result.succeed(propose(member, "remove"))
  })

/** Why a member cannot become the leader. */
export type TransferRefusal = Errors.MemberUnknown | Errors.NotAVoter

/** Returns the member to transfer the leadership to, which must be a voter. */
export const transferee = (
  facts: Facts,
  nodeName: NodeName
): Result.Result<Member, TransferRefusal> =>
  Result.flatMap(
    findMember(facts, nodeName),
    (member): Result.Result<Member, TransferRefusal> =>
      isLearner(facts, member)
        ? Result.fail(new Errors.NotAVoter({ nodeName }))
        : Result.succeed(member)
  )

/** Returns the member's lag as the leader sees it. */
export const lagOf = ({ commit, matchOf }: Facts, { id }: Pick<Member, "id">): number =>
  Lag.of({ commitIndex: commit, lastIndex: matchOf(id) ?? 0 })

export const isLearner = (
  { members }: Pick<Facts, "members">,
  { id }: Pick<Member, "id">
): boolean => !Membership.isVoter(members.configuration, id)

const findMember = (
  facts: Facts,
  nodeName: NodeName
): Result.Result<Member, Errors.MemberUnknown> => {
  const member = Members.memberOf(facts.members, nodeName)
  return member === undefined ? Result.fail(unknownMember(facts, nodeName)) : Result.succeed(member)
}

const unknownMember = ({ members }: Facts, nodeName: NodeName): Errors.MemberUnknown =>
  new Errors.MemberUnknown({
    nodeName,
    members: [...members.byId.values()].map((member) => member.nodeName)
  })

/**
 * Compares a joining node with the existing member of the same name. Returns what differs, or `undefined` if
 * they are the same node. If the node has not sent its introduction yet, only the addresses are compared.
 */
function differenceOf(
  member: Member,
  { address, introduction }: Newcomer
): Errors.MemberNameTaken["difference"] | undefined {
  const incarnation: Incarnation | undefined = introduction?.incarnation
  if (incarnation !== undefined && incarnation !== member.incarnation) return "incarnation"
  return isAt(member, Endpoint.format(address)) ? undefined : "address"
}

const isAt = ({ address }: Member, text: string): boolean =>
  address !== undefined && Endpoint.format(address) === text

const propose = (
  member: Member,
  action: "addLearner" | "addVoter" | "remove",
  descriptions: ReadonlyArray<Member> = []
): Proposal => ({
  _tag: "Propose",
  member,
  change: Members.changeOf(
    { transition: "auto", steps: [{ action, member: member.id }] },
    descriptions
  )
})
