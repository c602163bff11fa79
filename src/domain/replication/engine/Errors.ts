/**
 * Why a proposal or a read failed. `domain/server/api/FailureMeaning` says what each error means for a write.
 *
 * Proof: `test/domain/server/api/Failure.test.ts`, `test/layers/store/Coordinator.test.ts`.
 */
import * as Schema from "effect/Schema"
import type * as Explanation from "../../Explanation.ts"
import { NodeName } from "../../Ids.ts"
import { mebibyte } from "../../Limits.ts"
import * as ReadableError from "../../ReadableError.ts"
import { quotaRemedy } from "../../storage/StoreSize.ts"

/**
 * This node is not the leader, or lost the leadership while it handled the request. The request was not
 * applied. `leader` is the member id of the leader, if this node knows it.
 */
export class NotLeader extends ReadableError.WithSchema<NotLeader>()("NotLeader", {
  leader: Schema.UndefinedOr(Schema.Int),
  /**
   * Explains why the request reached no leader, and what to do. A node sets the field only if it does
   * not retry. A client sets it for its own failures, for example if it reaches no node.
   */
  detail: Schema.optionalKey(Schema.String),
  /** The voters that do not answer. The field is present only if the others are not a majority. */
  absent: Schema.optionalKey(Schema.Array(NodeName)),
  /**
   * True if the node is too slow: a write's time-out ended before the node could propose it, or a read would
   * have to wait for a disk that hangs. The node may be the leader.
   */
  isLate: Schema.optionalKey(Schema.Boolean)
}) {
  override get message() {
    if (this.leader !== undefined)
      return `this node does not lead the cluster; ask member ${this.leader}, which is the leader`
    if (this.absent !== undefined) {
      const [verb, them] =
        this.absent.length === 1 ? ["does", "that member"] : ["do", "those members"]
      return `this node finds no majority, because ${this.absent.join(", ")} ${verb} not answer; start ${them}, or check the network`
    }
    return this.detail ?? "this node does not lead the cluster, and no leader is known; try again"
  }
}

/**
 * This node has just become the leader, and cannot accept requests yet. Nothing was proposed, so try again.
 */
export class LeaderNotReady extends ReadableError.WithSchema<LeaderNotReady>()("LeaderNotReady", {
  awaits: Schema.Literals(["noop", "registration"]),
  /** Present if the cause is the expiry of keys. The field `awaits` then has no meaning. */
  expiry: Schema.optionalKey(Schema.Literals(["sweep", "clocks"])),
  /** Present if the key is being deleted, so that a retry at the same node will soon succeed. */
  isUnderWay: Schema.optionalKey(Schema.Boolean),
  /** The time of each voter, if their clocks are too far apart. A retry fails until you correct them. */
  clocks: Schema.optionalKey(Schema.String)
}) {
  override get message() {
    if (this.clocks !== undefined) {
      const problem =
        this.expiry === "sweep"
          ? "a key may have expired, but cannot be deleted"
          : "the key cannot get a deadline"
      return `${problem}, because the voters' clocks are more than a minute apart (${this.clocks}); correct the clocks, then try again`
    }
    if (this.expiry === "sweep") {
      return "a key has expired, but the leader has not deleted it yet; try again in a moment, and run `sealog status` if this lasts"
    }
    if (this.expiry === "clocks") {
      return "the key cannot get a deadline, because no majority of the voters has reported the time; run `sealog status` to see which members do not answer, then try again"
    }
    return `the leader is not ready: it must first apply an internal log entry (${this.awaits}); try again in a moment`
  }
}

/** Too many requests are waiting to be appended or applied. Nothing was proposed. */
export class TooManyProposals extends ReadableError.WithSchema<TooManyProposals>()(
  "TooManyProposals",
  {
    pendingCount: Schema.Int,
    pendingBytes: Schema.Int,
    /**
     * The kind of running operation that has reached its limit. The field is absent if the error is about
     * waiting requests.
     */
    held: Schema.optionalKey(Schema.Literals(["watches", "audits", "snapshots"]))
  }
) {
  override get message() {
    if (this.held !== undefined) {
      return `this node has reached its limit of ${this.pendingCount} running ${this.held}; stop some ${this.held}, or use another node`
    }
    return `too many requests are waiting (${this.pendingCount} proposals, ${this.pendingBytes} bytes); try again with fewer calls at once, for example 256`
  }
}

/** Too little disk space would remain after this proposal and those in flight. Nothing was proposed. */
export class SpaceLow extends ReadableError.WithSchema<SpaceLow>()("SpaceLow", {
  freeBytes: Schema.Int,
  freeBytesMin: Schema.Int,
  /** The node whose disk is low. */
  nodeName: Schema.optionalKey(NodeName),
  /** The size of the node's log file, if returning it would make room. */
  logBytes: Schema.optionalKey(Schema.Int),
  /** Present if the store's quota is the cause. `freeBytes` and `freeBytesMin` are then 0. */
  quota: Schema.optionalKey(
    Schema.Struct({
      bytes: Schema.Int,
      bytesMax: Schema.Int,
      /** True if `bytes` is the size that the data may reach once they are encrypted. */
      isEstimate: Schema.optionalKey(Schema.Boolean)
    })
  ),
  /** True if the write needs a damaged row of a single node. `freeBytes` and `freeBytesMin` are then 0. */
  isDamaged: Schema.optionalKey(Schema.Boolean),
  /** True if the leader's log file was deleted. `freeBytes` and `freeBytesMin` are then 0. */
  isLogDeleted: Schema.optionalKey(Schema.Boolean)
}) {
  override get message() {
    if (this.isLogDeleted === true) {
      return "the write was refused, because the leader's log file was deleted; keep that node running, run `sealog status`, and follow its advice"
    }
    if (this.isDamaged === true) {
      return "the write was refused, because it needs a damaged row and no other member has a copy; run `sealog check`, and follow its advice"
    }
    const node = this.nodeName === undefined ? "this node" : `node ${this.nodeName}`
    if (this.quota?.isEstimate === true) {
      // The restart that sets the new quota can add a few pages.
      const enoughBytes = Math.ceil(this.quota.bytes / mebibyte + 0.5) * mebibyte
      return `the encrypted data could exceed the quota of ${node}: they need up to ${this.quota.bytes} bytes, the limit is ${this.quota.bytesMax}; ${quotaRemedy} to ${enoughBytes} or more on every member`
    }
    if (this.quota !== undefined) {
      return `the store has reached its quota: it holds ${this.quota.bytes} bytes, the limit is ${this.quota.bytesMax}; ${quotaRemedy}`
    }
    const remedy =
      this.logBytes === undefined
        ? "free some disk space"
        : `its log holds ${this.logBytes} bytes, so run \`sealog compact\` or the procedure \`compact\``
    return `not enough disk space on ${node}: ${this.freeBytes} bytes would remain, the minimum is ${this.freeBytesMin}; ${remedy}, then try again`
  }
}

/** Another leader's entry replaced this proposal. The proposal will never be applied. */
export class ProposalSuperseded extends ReadableError.WithSchema<ProposalSuperseded>()(
  "ProposalSuperseded",
  { index: Schema.Int }
) {
  override get message() {
    return `the write was not applied, because a new leader replaced its log entry (index ${this.index}); try again`
  }
}

/** What to do about a write whose outcome is unknown. */
export const unknownOutcomeAdvice: string =
  "the write may or may not be applied, so read before you retry it"

/** No answer came in time. The proposal may still be applied. */
export class ProposalTimedOut extends ReadableError.WithSchema<ProposalTimedOut>()(
  "ProposalTimedOut",
  {
    timeoutMillis: Schema.Int,
    /** Set if the node waited only to read, so nothing was written. It says what held the node up. */
    readDelay: Schema.optionalKey(Schema.String)
  }
) {
  /** The finding and the advice that make up the message. */
  get explanation(): Explanation.Explanation {
    const finding = `no answer within ${this.timeoutMillis} ms`
    return this.readDelay === undefined
      ? { finding, advice: [unknownOutcomeAdvice] }
      : { finding: `${finding}: ${this.readDelay}`, advice: ["use another member"] }
  }
}

/** The request was sent to the leader, but no answer came. The request may still be applied. */
export class LeaderLost extends ReadableError.WithSchema<LeaderLost>()("LeaderLost", {
  /**
   * The member id of the leader to which a node forwarded the request. The id is 0 if a client created this
   * error.
   */
  leader: Schema.Int,
  cause: Schema.String
}) {
  /** The finding and the advice that make up the message. */
  get explanation(): Explanation.Explanation {
    const sent = this.leader === 0 ? "was sent" : `was handed to the leader (member ${this.leader})`
    const finding = `the request ${sent} and no answer came (${this.cause})`
    return { finding, advice: [unknownOutcomeAdvice] }
  }
}

/** The membership change was refused. Either nothing was proposed, or the proposed entry had no effect. */
export class MembershipChangeRefused extends ReadableError.WithSchema<MembershipChangeRefused>()(
  "MembershipChangeRefused",
  { reason: Schema.String }
) {
  override get message() {
    return this.reason === "pending"
      ? "another membership change is under way; wait until that change is applied, then try again"
      : `the membership change is refused: ${this.reason}`
  }
}

/** This node lost the leadership after it appended the change. The change may still be applied. */
export class MembershipOutcomeUnknown extends ReadableError.WithSchema<MembershipOutcomeUnknown>()(
  "MembershipOutcomeUnknown",
  { index: Schema.Int }
) {
  override get message() {
    return `this node lost the leadership before the change at index ${this.index} was applied; the change may or may not take effect, so list the members before you retry it`
  }
}

/** The leadership transfer failed. If the reason is `timedOut`, the transfer may still complete later. */
export class TransferFailed extends ReadableError.WithSchema<TransferFailed>()("TransferFailed", {
  to: Schema.Int,
  reason: Schema.Literals(["notAVoter", "inProgress", "timedOut", "anotherLeads"])
}) {
  override get message() {
    return `the leadership was not handed over to member ${this.to} (${this.reason}); ${transferAdvice[this.reason]}`
  }
}

const transferAdvice = {
  notAVoter: "only a voter can lead, so promote the member first",
  inProgress: "wait until the current transfer has ended, then try again",
  timedOut:
    "the member did not take over within an election time-out, so check that it is running and try again",
  anotherLeads: "another member was elected meanwhile, so send the request to the new leader"
} as const

/** The node has stopped. A proposal in flight may or may not be applied after a restart. */
export class NodeStopped extends ReadableError.WithSchema<NodeStopped>()("NodeStopped", {
  reason: Schema.String,
  /** Present if the error came from another node. */
  nodeName: Schema.optionalKey(NodeName)
}) {
  override get message() {
    const node = this.nodeName === undefined ? "the node" : `node ${this.nodeName}`
    return `${node} has stopped: ${this.reason}`
  }
}
