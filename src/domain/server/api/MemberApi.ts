/**
 * The RPC contract for listing and changing the members of the cluster (SPEC §15).
 *
 * Proof: `test/security/WaysIn.test.ts`, `test/e2e/Members.test.ts`.
 */
import * as Rpc from "effect/rpc/Rpc"
import * as RpcGroup from "effect/rpc/RpcGroup"
import * as Schema from "effect/Schema"
import { CutoverInFlight } from "../../encryption/Errors.ts"
import * as Ids from "../../Ids.ts"
import * as Limits from "../../Limits.ts"
import * as MembersErrors from "../../membership/members/Errors.ts"
import * as EngineErrors from "../../replication/engine/Errors.ts"

const MembershipRole = Schema.Literals(["voter", "learner"])

/** A member as the responding node sees it. Fields that the node does not know are absent. */
export const MemberStatus = Schema.Struct({
  id: Ids.MemberId,
  nodeName: Ids.NodeName,
  incarnation: Ids.Incarnation,
  /** The member's `HOST:PORT` for peers. */
  address: Schema.optionalKey(Schema.String),
  /** The member's `HOST:PORT` for clients. */
  endpoint: Schema.optionalKey(Schema.String),
  role: MembershipRole,
  isLeader: Schema.Boolean,
  isConnected: Schema.Boolean,
  match: Schema.optionalKey(Ids.LogIndex),
  lag: Schema.optionalKey(Schema.Int)
})
export type MemberStatus = typeof MemberStatus.Type

const changeFailures = [
  EngineErrors.NotLeader,
  EngineErrors.LeaderNotReady,
  EngineErrors.LeaderLost,
  CutoverInFlight,
  EngineErrors.MembershipOutcomeUnknown,
  EngineErrors.NodeStopped,
  EngineErrors.ProposalTimedOut,
  EngineErrors.TooManyProposals,
  MembersErrors.MembershipChangeInProgress
] as const

const promoteRefusals = [
  MembersErrors.MemberUnknown,
  MembersErrors.NotALearner,
  MembersErrors.LearnerLagging
] as const

const capabilityRefusals = [
  MembersErrors.PeerNotEncryptionCapable,
  MembersErrors.PeerNotRegistered
] as const

const MemberChanged = Schema.Struct({
  id: Ids.MemberId,
  role: MembershipRole,
  wasAlready: Schema.Boolean
})

/**
 * The identity of a new node. The member that invited the node verifies this identity, and sends it to the
 * leader.
 */
const Introduced = Schema.Struct({
  incarnation: Ids.Incarnation,
  pin: Ids.Pin,
  hasKek: Schema.Boolean,
  softwareVersion: Schema.String
})

const byName = { nodeName: Ids.NodeName }
const MemberId = Schema.Struct({ id: Ids.MemberId })

export class MemberApi extends RpcGroup.make(
  Rpc.make("MemberList", { success: Schema.Array(MemberStatus) }),
  /** Reads this member's clock, in Unix milliseconds (SPEC §28). */
  Rpc.make("MemberClock", {
    success: Schema.Finite,
    error: Schema.Union([EngineErrors.NotLeader, EngineErrors.NodeStopped])
  }),
  /**
   * Asks the leader to delete the due keys among these first (SPEC §28). The answer promises nothing, so the
   * sender reads its own state again.
   */
  Rpc.make("MemberExpire", {
    payload: {
      keys: Schema.Array(Schema.Uint8Array.check(Schema.isMaxLength(Limits.keyBytesMax))).check(
        Schema.isMaxLength(Limits.expiryKeysMax)
      )
    },
    error: Schema.Union([EngineErrors.NotLeader, EngineErrors.NodeStopped])
  }),
  /**
   * Reports whether this member could take over the leadership. A member can take over if it has disk space
   * for writes and is allowed to start an election.
   */
  Rpc.make("MemberRoom", {
    success: Schema.Struct({ canLead: Schema.Boolean }),
    error: Schema.Union([EngineErrors.NotLeader, EngineErrors.NodeStopped])
  }),
  /**
   * Reports whether a node is currently a member. A member asks this about a node that it does not know,
   * because that node might have joined while the asking member was offline.
   */
  Rpc.make("MemberStanding", {
    payload: { id: Ids.MemberId, incarnation: Ids.Incarnation, pin: Ids.Pin },
    success: Schema.Struct({ standing: Schema.Literals(["member", "removed", "unknown"]) }),
    error: Schema.Union([EngineErrors.NotLeader, EngineErrors.NodeStopped])
  }),
  /**
   * Makes the responding node trust a newcomer: an unknown node that claims to be a member. The operator
   * sends this request when no known member can confirm the claim. If two newcomers use the same name, the
   * member id in `id` says which newcomer to trust.
   */
  Rpc.make("MemberAccept", {
    payload: { ...byName, id: Schema.optionalKey(Ids.MemberId) },
    success: MemberId,
    error: MembersErrors.NewcomerUnknown
  }),
  Rpc.make("MemberAdd", {
    /** `address` is the node's `HOST:PORT` for peers. */
    payload: {
      ...byName,
      address: Schema.String,
      learner: Schema.Boolean,
      introduced: Schema.optionalKey(Introduced)
    },
    success: MemberChanged,
    error: Schema.Union([
      ...changeFailures,
      ...promoteRefusals,
      MembersErrors.MemberNameTaken,
      MembersErrors.MemberAddressTaken,
      MembersErrors.NodeNotIntroduced,
      MembersErrors.NodeAtAnotherAddress,
      ...capabilityRefusals
    ])
  }),
  /**
   * Creates an invitation for one new node. Only the member that created the invitation can verify it. Start
   * the new node with the returned `join` string.
   */
  Rpc.make("MemberInvite", {
    success: Schema.Struct({ join: Schema.String, validMillis: Schema.Int }),
    error: MembersErrors.InvitationRefused
  }),
  Rpc.make("MemberPromote", {
    payload: byName,
    success: MemberChanged,
    error: Schema.Union([...changeFailures, ...promoteRefusals, ...capabilityRefusals])
  }),
  Rpc.make("MemberRemove", {
    /** With `absentId`, the member must have this id and be out of the leader's reach. */
    payload: {
      ...byName,
      absentId: Schema.optionalKey(Ids.MemberId),
      /** The leader marks the data keys as exposed. */
      isCompromised: Schema.optionalKey(Schema.Boolean)
    },
    /** `isThere` means that the condition of `absentId` was not met, and that no member was removed. */
    success: Schema.Struct({ ...MemberId.fields, isThere: Schema.optionalKey(Schema.Boolean) }),
    error: Schema.Union([
      ...changeFailures,
      MembersErrors.MemberUnknown,
      MembersErrors.LastVoter,
      MembersErrors.QuorumWouldBeLost
    ])
  }),
  Rpc.make("LeaderTransfer", {
    payload: byName,
    success: MemberId,
    error: Schema.Union([
      ...changeFailures,
      MembersErrors.MemberUnknown,
      MembersErrors.NotAVoter,
      MembersErrors.LeadershipTransferFailed
    ])
  })
) {}
