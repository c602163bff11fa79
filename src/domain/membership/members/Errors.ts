/**
 * The reasons why a membership change is rejected (SPEC §15). Except for `LearnerLagging`, each error means
 * that nothing was proposed and nothing has changed.
 *
 * Each message says what to do next. Proof: `test/domain/membership/members/Administration.test.ts`.
 */
import * as Schema from "effect/Schema"
import { CapabilityReason, sentenceOf } from "../../encryption/capability/Reason.ts"
import { MemberId, NodeName } from "../../Ids.ts"
import * as ReadableError from "../../ReadableError.ts"
import * as RescueAdvice from "../../RescueAdvice.ts"
import * as ShellCommand from "../../ShellCommand.ts"
import * as Lag from "./Lag.ts"

/** No member has this name. */
export class MemberUnknown extends ReadableError.WithSchema<MemberUnknown>()("MemberUnknown", {
  nodeName: NodeName,
  members: Schema.Array(NodeName)
}) {
  override get message() {
    return `no member is called ${this.nodeName}; the members are ${this.members.join(", ")}`
  }
}

/** No node with this name is waiting to be accepted, or several waiting nodes have this name. */
export class NewcomerUnknown extends ReadableError.WithSchema<NewcomerUnknown>()(
  "NewcomerUnknown",
  {
    nodeName: NodeName,
    /** The member ids of the nodes that claim this name. */
    memberIds: Schema.Array(MemberId)
  }
) {
  override get message() {
    const { memberIds, nodeName } = this
    return memberIds.length === 0
      ? `no node called ${nodeName} is waiting to be accepted here; \`sealog status\` lists the waiting nodes`
      : `members ${memberIds.join(" and ")} all call themselves ${nodeName}; choose one with --id`
  }
}

/** A member already has this name, with a different data directory or address. */
export class MemberNameTaken extends ReadableError.WithSchema<MemberNameTaken>()(
  "MemberNameTaken",
  {
    nodeName: NodeName,
    memberId: MemberId,
    /** `incarnation` means that the data directory was wiped or replaced. */
    difference: Schema.Literals(["incarnation", "address"])
  }
) {
  override get message() {
    const { difference, memberId, nodeName } = this
    const replace = ShellCommand.withName("sealog member replace", nodeName)
    return difference === "incarnation"
      ? `the name ${nodeName} belongs to member ${memberId}, and the joining node does not have that member's data directory (was it wiped?). Run \`${replace}\`, and start the node again with the printed --join flag`
      : `the name ${nodeName} belongs to member ${memberId}, whose address is not the one that you passed. Pass the member's address, or replace the member: stop it, run \`${replace}\`, and start the node on an empty data directory with the printed --join flag`
  }
}

/** Another member already has this peer address. */
export class MemberAddressTaken extends ReadableError.WithSchema<MemberAddressTaken>()(
  "MemberAddressTaken",
  { address: Schema.String, nodeName: NodeName }
) {
  override get message() {
    return `${this.address} is the address of member ${this.nodeName}; pass the peer address of the new node instead`
  }
}

/** No node with this name has asked to join. */
export class NodeNotIntroduced extends ReadableError.WithSchema<NodeNotIntroduced>()(
  "NodeNotIntroduced",
  { nodeName: NodeName, address: Schema.String }
) {
  override get message() {
    return `no node called ${this.nodeName} has asked to join the cluster; run \`sealog member invite\`, start the node with \`sealog serve ${ShellCommand.flag("--name", this.nodeName)} --join INVITATION --peer-listen ${ShellCommand.word(this.address)}\`, then add it again. A former member needs an empty data directory`
  }
}

/** The joining node listens at a different peer address from the one that the operator gave. */
export class NodeAtAnotherAddress extends ReadableError.WithSchema<NodeAtAnotherAddress>()(
  "NodeAtAnotherAddress",
  { nodeName: NodeName, address: Schema.String, introduced: Schema.String }
) {
  override get message() {
    return `${this.nodeName} announces that it listens at ${this.introduced}, not at ${this.address}; add it with the announced address, or restart it with another --peer-listen`
  }
}

/** The last voter cannot be removed, because a cluster without voters could never commit again. */
export class LastVoter extends ReadableError.WithSchema<LastVoter>()("LastVoter", {
  nodeName: NodeName
}) {
  override get message() {
    return `${this.nodeName} is the last voter; add another node and promote it first`
  }
}

/** The removal is refused, because fewer than a majority of the remaining voters can be reached. */
export class QuorumWouldBeLost extends ReadableError.WithSchema<QuorumWouldBeLost>()(
  "QuorumWouldBeLost",
  {
    nodeName: NodeName,
    voterCount: Schema.Int,
    reachableCount: Schema.Int,
    /** True if enough voters answer, but the member leads and its successor did not take over. */
    isLeader: Schema.optionalKey(Schema.Boolean)
  }
) {
  override get message() {
    if (this.isLeader === true) {
      return `cannot remove ${this.nodeName}: it is the leader, and no other voter took over. First run \`sealog leader transfer\` with the name of another voter`
    }
    return `cannot remove ${this.nodeName}: only ${this.reachableCount} of the ${this.voterCount} remaining voters can be reached, which is not a majority. First restart or remove the voters that are down`
  }
}

/** Another membership change is in progress. The cluster makes only one change at a time. */
export class MembershipChangeInProgress extends ReadableError.WithSchema<MembershipChangeInProgress>()(
  "MembershipChangeInProgress",
  {}
) {
  override get message() {
    return "another membership change is in progress; try again when it is done"
  }
}

/** The learner is too far behind to be promoted. It stays a learner and keeps receiving the log. */
export class LearnerLagging extends ReadableError.WithSchema<LearnerLagging>()("LearnerLagging", {
  nodeName: NodeName,
  /** The number of committed entries that the learner has not acknowledged. */
  lag: Schema.Int,
  lagMax: Schema.Int,
  /** Present if the leader promotes the learner by itself, once the learner has caught up. */
  isJoining: Schema.optionalKey(Schema.Literal(true)),
  /** Present if the learner receives the log more slowly than the log grows. */
  isFallingBehind: Schema.optionalKey(Schema.Literal(true))
}) {
  override get message() {
    const growth = this.isFallingBehind
      ? `, and ${Lag.growthOf(this.nodeName)}: ${Lag.growthRemedy}`
      : ""
    const next = this.isJoining
      ? "The leader promotes it once it has caught up; `member list` shows its progress"
      : `Wait until \`member list\` shows that it has caught up, then run \`${ShellCommand.withName("member promote", this.nodeName)}\``
    return `${this.nodeName} is a learner and is ${this.lag} log entries behind (the limit is ${this.lagMax}), so it cannot become a voter yet${growth}. ${next}`
  }
}

/** Only a learner can be promoted. */
export class NotALearner extends ReadableError.WithSchema<NotALearner>()("NotALearner", {
  nodeName: NodeName
}) {
  override get message() {
    return `${this.nodeName} is already a voter; there is nothing to promote`
  }
}

/** Only a voter can lead. */
export class NotAVoter extends ReadableError.WithSchema<NotAVoter>()("NotAVoter", {
  nodeName: NodeName
}) {
  override get message() {
    return `${this.nodeName} is a learner and cannot lead, because learners do not vote; run \`${ShellCommand.withName("member promote", this.nodeName)}\` first`
  }
}

/** The cluster has data keys, and this node cannot use them. */
export class PeerNotEncryptionCapable extends ReadableError.WithSchema<PeerNotEncryptionCapable>()(
  "PeerNotEncryptionCapable",
  { nodeName: NodeName, reason: CapabilityReason }
) {
  override get message() {
    return `${this.nodeName} cannot take part in this cluster: ${sentenceOf(this.reason)}; then try again`
  }
}

/** The node could not get a writer id, which a leader needs in order to encrypt log entries (SPEC §6). */
export class PeerNotRegistered extends ReadableError.WithSchema<PeerNotRegistered>()(
  "PeerNotRegistered",
  { nodeName: NodeName, reason: Schema.Literals(["WriterIdsExhausted", "KeyUnknown"]) }
) {
  override get message() {
    return `${this.nodeName} could not get the writer id that it needs to encrypt log entries: ${registrationAdvice[this.reason]}`
  }
}

const registrationAdvice = {
  WriterIdsExhausted: `every writer id of this cluster is taken; export the data ${RescueAdvice.plaintextNote}, and load it into a new cluster`,
  KeyUnknown: "the data key for the log no longer exists; try again"
} as const

/** The leadership transfer failed: the leader is unchanged, or a different member was elected. */
export class LeadershipTransferFailed extends ReadableError.WithSchema<LeadershipTransferFailed>()(
  "LeadershipTransferFailed",
  { nodeName: NodeName, reason: Schema.Literals(["inProgress", "timedOut", "anotherLeads"]) }
) {
  override get message() {
    return `the leadership was not handed to ${this.nodeName}: ${transferAdvice[this.reason]}`
  }
}

const transferAdvice = {
  inProgress: "another transfer is in progress; try again when it is done",
  timedOut:
    "that member did not take over in time; check that it is running and up to date, then try again",
  anotherLeads: "another member was elected in the meantime; see `member list`"
} as const

const invitationSentences = {
  noPeerAddress:
    "this node does not listen for peers; start it with --peer-listen and an address that other nodes can reach",
  noKeys:
    "the members of this cluster cannot authenticate each other yet, because they have no node keys; run `sealog upgrade finish` first",
  tooMany:
    "64 invitations are already open; use one of them, or wait up to an hour until one expires"
} as const

/** This node cannot create an invitation. */
export class InvitationRefused extends ReadableError.WithSchema<InvitationRefused>()(
  "InvitationRefused",
  {
    reason: Schema.Literals(
      Object.keys(invitationSentences) as ReadonlyArray<keyof typeof invitationSentences>
    )
  }
) {
  override get message() {
    return `cannot create an invitation: ${invitationSentences[this.reason]}`
  }
}
