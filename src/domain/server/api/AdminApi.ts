/**
 * The operator's RPC contract: status and the encryption phases (SPEC §2, §12).
 *
 * Proof: `test/domain/server/api/AdminApi.test.ts`, `test/e2e/JsonTypes.test.ts`.
 */

import * as Rpc from "effect/rpc/Rpc"
import * as RpcGroup from "effect/rpc/RpcGroup"
import * as Schema from "effect/Schema"
import { CapabilityCheckFailed, SlotNeeded } from "../../encryption/capability/Errors.ts"
import { CapabilityReason } from "../../encryption/capability/Reason.ts"
import * as EncryptionErrors from "../../encryption/Errors.ts"
import { SlotRefused } from "../../encryption/Errors.ts"
import { KeySlot, SlotName } from "../../encryption/KeySlot.ts"
import * as Ids from "../../Ids.ts"
import { MembershipChangeInProgress } from "../../membership/members/Errors.ts"
import { RenouncedReason } from "../../replication/engine/Candidacy.ts"
import * as EngineErrors from "../../replication/engine/Errors.ts"
import { Halt } from "../../replication/engine/Halt.ts"
import { Unready } from "../../replication/engine/Readiness.ts"
import { Unfinished } from "../../replication/engine/Unfinished.ts"
import { proposeFailures, rejections } from "./ProposeFailures.ts"

/** How many of a node's rows an audit or a scrub has read so far. */
const Pass = Schema.Struct({
  seenCount: Schema.Int,
  /** The approximate total number of rows. */
  rowCount: Schema.Int
})

/** What `sealog status` shows of a node: its identity, its role and its position in the Raft log. */
export const NodeStatus = Schema.Struct({
  /** The name that the node was started with. */
  nodeName: Ids.NodeName,
  /** The node's number in the cluster. */
  memberId: Ids.MemberId,
  /** The id of the node's data directory. */
  incarnation: Ids.Incarnation,
  /** The id of the node's cluster. */
  clusterId: Ids.ClusterId,
  /** How many times the data directory has been opened. */
  bootCount: Schema.Int,
  /** The node's Raft role. A halted node reports `Follower`, and omits the field `leader`. */
  role: Schema.Literals(["Follower", "PreCandidate", "Candidate", "Leader"]),
  /** The newest Raft term that this node has seen. */
  term: Ids.Term,
  /** The member id of the leader, if this node knows of a leader. */
  leader: Schema.optionalKey(Ids.MemberId),
  /** The last entry in this node's log. */
  lastIndex: Ids.LogIndex,
  /** The last entry that this node knows to be durable on a majority. */
  commitIndex: Ids.LogIndex,
  /** The last entry whose effects are in this node's state. */
  appliedIndex: Ids.LogIndex,
  /** The store's revision at `appliedIndex`. */
  revision: Ids.Revision,
  /** Phase 0 encrypts nothing. Phase 1 encrypts new values, and phase 2 also encrypts new log entries. */
  phase: Schema.Literals([0, 1, 2]),
  /** The cluster's level: the version of its data formats. */
  level: Schema.Int,
  /** The highest level that this node's release supports. Releases before level 13 omit the field. */
  newestLevel: Schema.optionalKey(Schema.Int),
  /** Why this node does not try to become the leader. The field is absent if the node may campaign. */
  candidacyRenounced: Schema.optionalKey(RenouncedReason),
  /** Why this node has halted. The field is absent while the node runs. */
  halted: Schema.optionalKey(Halt),
  /** Why requests should go to another node. The field is absent if this node is ready. */
  unready: Schema.optionalKey(Unready),
  /** Nodes that recently introduced themselves to this node, and are waiting to be added as members. */
  waiting: Schema.optionalKey(
    Schema.Array(Schema.Struct({ nodeName: Ids.NodeName, address: Schema.String }))
  ),
  /**
   * Nodes that claim to be members but are unknown to this node. No other member has confirmed them yet. The
   * field is absent if there are no such nodes.
   */
  unconfirmed: Schema.optionalKey(
    Schema.Array(Schema.Struct({ nodeName: Ids.NodeName, memberId: Ids.MemberId }))
  ),
  /** The approximate number of stored keys. A damaged state has no sizes. */
  keyCount: Schema.optionalKey(Schema.Int),
  /** The size of the state on disk, without the watch history. A snapshot file is no larger. */
  stateBytes: Schema.optionalKey(Schema.Int),
  /** The size of the log file and the state files, with their free pages. */
  fileBytes: Schema.optionalKey(Schema.Int),
  /** The pages of the state that are in use, without `retainedBytes`. The store's quota limits this size. */
  dataBytes: Schema.optionalKey(Schema.Int),
  /** The node's `storeBytesMax`, if it has a quota. */
  quotaBytes: Schema.optionalKey(Schema.Int),
  /** The pages that hold the watch history and the results of sessions. */
  retainedBytes: Schema.optionalKey(Schema.Int),
  /** The bytes of the snapshots that the node has received from leaders since it started, if any. */
  snapshotReceivedBytes: Schema.optionalKey(Schema.Int),
  /** The progress of an audit that is running on this node. */
  audit: Schema.optionalKey(Pass),
  /**
   * The progress of a scrub that is running on this node. Only the slowest step, copying the state, is
   * measured.
   */
  scrub: Schema.optionalKey(Pass),
  /**
   * What a scrub on this node waits for: that the node catches up with the leader, or that the readers of the
   * old state file finish.
   */
  scrubWaitsFor: Schema.optionalKey(Schema.Literals(["catchUp", "readers"])),
  /** The progress of this node's scan for damage. */
  scan: Schema.optionalKey(Pass),
  /** The progress of a comparison that this node leads for `sealog check`. */
  comparison: Schema.optionalKey(Pass),
  /** Present if this node's data is damaged. `detail` says what happens next. */
  damage: Schema.optionalKey(Schema.Struct({ reason: Schema.String, detail: Schema.String })),
  /** When this node replaced its damaged state by itself, in Unix milliseconds. Present for a day. */
  rebuiltAtMillis: Schema.optionalKey(Schema.Finite),
  /** Present if a clock or a setting disturbs the expiry of keys on this node. */
  expiryFault: Schema.optionalKey(Schema.Struct({ reason: Schema.String, detail: Schema.String })),
  /** Present if a start would not find what this node is using. `reason` is `files` or `kek`. */
  restartRisks: Schema.optionalKey(
    Schema.Array(Schema.Struct({ reason: Schema.String, detail: Schema.String }))
  ),
  /** Why a start could not load the KEK file now, if the node knows. */
  kekProblem: Schema.optionalKey(Schema.String),
  /** The procedures that have begun and not ended, according to this node's state and files. */
  unfinished: Schema.optionalKey(Schema.Array(Unfinished)),
  /** The steps of `unfinished` that this node carries out by itself as the leader, if any. */
  leaderSteps: Schema.optionalKey(Schema.Array(Schema.String)),
  /** On the leader: the members that receive the log more slowly than it grows, if any. */
  fallingBehind: Schema.optionalKey(Schema.Array(Ids.NodeName)),
  /** Whether this node's state file holds the names of keys only in encrypted form. */
  areNamesSealed: Schema.optionalKey(Schema.Boolean),
  /** The version of Sealog that the node runs. */
  softwareVersion: Schema.String,
  /** The background tasks that have failed in the last day, if any. The node's log has the causes. */
  failedTasks: Schema.optionalKey(Schema.Array(Schema.String)),
  /** True if the node's log is in a database. */
  isInDatabase: Schema.optionalKey(Schema.Boolean),
  /** The node's disk. Below `refuseBytes`, every put fails. */
  space: Schema.optionalKey(
    Schema.Struct({ freeBytes: Schema.Finite, refuseBytes: Schema.Finite })
  ),
  /**
   * True if the member waits for its disk while the others go on. If the log is in a database, true if a
   * write to the cache has waited for 10 s.
   */
  isDiskStuck: Schema.optionalKey(Schema.Boolean),
  /** True if the node has a KEK and has not chosen plaintext, but `phase` is below 2. */
  awaitsEncryption: Schema.optionalKey(Schema.Boolean)
})
export type NodeStatus = typeof NodeStatus.Type

export const KeyStatus = Schema.Struct({
  id: Ids.KeyId,
  purpose: Schema.Literals(["storage", "raft"]),
  isActive: Schema.Boolean,
  createdIndex: Ids.LogIndex,
  /**
   * When the key was created, by the leader's clock, in milliseconds since 1970. Some keys were created
   * before the cluster supported dates. Such a key gets the time at which a leader first noticed the missing
   * date. The field is absent while the key has no date.
   */
  createdMillis: Schema.optionalKey(Schema.Finite),
  /**
   * The key's age, as the number of log entries applied since the key was created. The age is counted in
   * entries because the replicated state has no clock.
   */
  ageEntries: Schema.Int,
  /** How many items this key has encrypted. Only active keys have this field, from cluster level 5 on. */
  sealCount: Schema.optionalKey(Schema.Int),
  /** True if a removed KEK might still decrypt this data key from an old copy of the data. */
  isExposed: Schema.optionalKey(Schema.Literal(true)),
  /** True if a full rotation has proved that this key encrypts nothing, and kept it for its fingerprint. */
  isFingerprintOnly: Schema.optionalKey(Schema.Literal(true))
})

/** A node's current or most recent cutover. This information is lost when the node restarts. */
export const LastCutover = Schema.Struct({
  term: Ids.Term,
  /** The duration of each finished step. If the cutover failed, its last step is timed up to the failure. */
  stepMillis: Schema.Struct({
    gate: Schema.Finite,
    registration: Schema.Finite,
    drain: Schema.optionalKey(Schema.Finite),
    append: Schema.optionalKey(Schema.Finite),
    apply: Schema.optionalKey(Schema.Finite)
  }),
  /** How the cutover ended. The field is absent while the cutover runs. */
  ended: Schema.optionalKey(
    Schema.Struct({
      end: Schema.Literals([
        "CallerLeft",
        "CutOver",
        "DrainTimedOut",
        "MarkerRefused",
        "RaftDekChanged",
        "TermLeft"
      ]),
      barrierClosedMillis: Schema.Finite
    })
  )
})

/** One node's progress in a rewrite, which encrypts all data that is in plaintext or under an old key. */
export const RewriteStatus = Schema.Struct({
  /** The storage DEK under which everything is being sealed. */
  keyId: Ids.KeyId,
  /** The index of the entry that began the rewrite. */
  begunIndex: Ids.LogIndex,
  /** The index of the rewrite's last entry, or 0 until this node has sealed its rows. */
  endedIndex: Ids.LogIndex,
  /** True if the rewrite is a single entry, and each member seals its rows when it copies its state. */
  isByCopy: Schema.optionalKey(Schema.Boolean),
  /** The number of rows that this node has visited so far. */
  seenCount: Schema.Int,
  /** The approximate total of the rows. */
  rowCount: Schema.Int,
  /** This field and `secondsLeft` are present only while this node copies, once they can be estimated. */
  rowsPerSecond: Schema.optionalKey(Schema.Finite),
  /** The estimated time until this node's copy ends. */
  secondsLeft: Schema.optionalKey(Schema.Finite),
  /** True while this node's state is damaged, so that it cannot be copied. */
  isDamaged: Schema.optionalKey(Schema.Boolean)
})
export type RewriteStatus = typeof RewriteStatus.Type

/** The cluster's key slots. There is one slot for each KEK that can decrypt the data keys. */
export const SlotsStatus = Schema.Struct({
  slots: Schema.Array(KeySlot),
  /** The slot of the KEK that this node loaded most recently, unless that slot has been removed. */
  own: Schema.optionalKey(SlotName),
  /** The index of the entry that last changed the slots, or 0 if they never changed. */
  index: Ids.LogIndex,
  /**
   * True if this node no longer needs any KEK that has been removed. There are two conditions: the node has
   * deleted its log entries up to `index`, and has re-encrypted its private key file for the current KEKs.
   */
  isPast: Schema.Boolean
})
export type SlotsStatus = typeof SlotsStatus.Type

/** The encryption status of one node. Cluster-wide fields can be out of date if the node lags behind. */
export const EncryptionStatus = Schema.Struct({
  /** The node that reports this status. */
  nodeName: Ids.NodeName,
  /** The node's number in the cluster. */
  memberId: Ids.MemberId,
  /** The id of the node's data directory. */
  incarnation: Ids.Incarnation,
  /** The last entry whose effects are in this node's state. */
  appliedIndex: Ids.LogIndex,
  /** Phase 0 encrypts nothing. Phase 1 encrypts new values, and phase 2 also encrypts new log entries. */
  phase: Schema.Literals([0, 1, 2]),
  /** Whether the node has loaded a KEK. */
  hasKek: Schema.Boolean,
  /** The cluster's data keys, without their bytes. */
  keys: Schema.Array(KeyStatus),
  /** The index of the entry that turned on value encryption, or 0 if value encryption is off. */
  storageEnvelopeIndex: Ids.LogIndex,
  /** The index of the entry that turned on log encryption, or 0 if log encryption is off. */
  cutoverIndex: Ids.LogIndex,
  /** Whether a cutover is blocking user writes right now. */
  isBarrierClosed: Schema.Boolean,
  /**
   * How long user writes were blocked when a cutover last closed the barrier. The field is absent if the
   * barrier has not been closed since the node started.
   */
  barrierClosedMillis: Schema.optionalKey(Schema.Finite),
  /** Whether this node encrypts the entries that it proposes. */
  isWrapFlagSet: Schema.Boolean,
  /** The node's id as a writer of encrypted log entries. A new data directory gets a new writer id. */
  writerId: Schema.optionalKey(Ids.WriterId),
  /**
   * This node's restart counter for the active raft DEK, if the node has been the leader since it started.
   */
  localEpoch: Schema.optionalKey(Ids.LocalEpoch),
  /** The highest `localEpoch` that the cluster has recorded for this node and the active raft DEK. */
  registeredEpoch: Schema.optionalKey(Ids.LocalEpoch),
  /** This node's latest cutover, if the node has run a cutover since it started. */
  lastCutover: Schema.optionalKey(LastCutover),
  /** The progress of the rewrite, if a rewrite was ever requested. */
  rewrite: Schema.optionalKey(RewriteStatus),
  /** The latest full rotation, if one was ever begun. It is running while the two indexes differ. */
  rotation: Schema.optionalKey(
    Schema.Struct({ begunIndex: Ids.LogIndex, finishedIndex: Ids.LogIndex })
  ),
  /** The key slots, if the cluster has data keys. */
  kek: Schema.optionalKey(SlotsStatus),
  /**
   * The fingerprint of the cluster key. That key identifies the cluster to clients, and signs backups. The
   * field is absent if the cluster has no data keys.
   */
  fingerprint: Schema.optionalKey(Ids.Pin),
  /**
   * True while this member has not replaced its node key, or does not have the members' pins, with its own
   * new pin, on disk yet.
   */
  isKeyChangePending: Schema.optionalKey(Schema.Literal(true))
})
export type EncryptionStatus = typeof EncryptionStatus.Type

/** One member's encryption status, or the reason why the member did not answer. */
export const SurveyedNode = Schema.Struct({
  id: Ids.MemberId,
  nodeName: Ids.NodeName,
  role: Schema.Literals(["voter", "learner"]),
  isLeader: Schema.Boolean,
  /** The member's `HOST:PORT` for clients, if the responding node knows it. */
  endpoint: Schema.optionalKey(Schema.String),
  status: Schema.optionalKey(EncryptionStatus),
  unanswered: Schema.optionalKey(
    Schema.Struct({
      reason: Schema.Literals([
        "ConnectionLost",
        "EndpointUnknown",
        "EndpointUnreachable",
        "OtherNode",
        "RequestDied",
        "TimedOut"
      ]),
      message: Schema.String
    })
  )
})
export type SurveyedNode = typeof SurveyedNode.Type

/** The result of a cutover's dry run. It lists every member. If a member is not ready, `reason` says why. */
export const CutoverRehearsal = Schema.Struct({
  /** The cutover index, if the cutover has already happened. */
  cutoverIndex: Schema.optionalKey(Ids.LogIndex),
  nodes: Schema.Array(
    Schema.Struct({
      nodeName: Ids.NodeName,
      softwareVersion: Schema.optionalKey(Schema.String),
      reason: Schema.optionalKey(CapabilityReason)
    })
  )
})

/** The state of a node's cutover, and how long each step of the cutover took. */
export const CutoverProgress = Schema.Struct({
  state: Schema.Union([
    Schema.TaggedStruct("Idle", {}),
    Schema.TaggedStruct("Draining", { term: Ids.Term }),
    Schema.TaggedStruct("Appending", { term: Ids.Term, isAwaited: Schema.Boolean }),
    Schema.TaggedStruct("Appended", {
      term: Ids.Term,
      index: Ids.LogIndex,
      isAwaited: Schema.Boolean
    })
  ]),
  /** The timings of the node's latest cutover, if the node has run a cutover since it started. */
  timings: Schema.optionalKey(Schema.Struct({ ...LastCutover.fields, stepBeganAt: Schema.Finite }))
})

/** The members that did not complete the change of node keys in time. Absent if there are none. */
const waitsFor = Schema.optionalKey(Schema.Array(Ids.NodeName))

const upgrade = {
  success: Schema.Struct({ level: Schema.Int, wasAlreadyActive: Schema.Boolean, waitsFor }),
  error: Schema.Union([...proposeFailures, CapabilityCheckFailed, MembershipChangeInProgress])
}

const CutoverFailure = Schema.Union([
  ...rejections,
  MembershipChangeInProgress,
  CapabilityCheckFailed,
  EncryptionErrors.EncryptionNotBootstrapped,
  EncryptionErrors.StorageEnvelopeNotEnabled,
  EncryptionErrors.DrainTimedOut,
  EncryptionErrors.RaftDekChanged,
  EncryptionErrors.CutoverOutcomeUnknown
])

const SlotFailure = Schema.Union([
  ...proposeFailures,
  CapabilityCheckFailed,
  EncryptionErrors.EncryptionNotBootstrapped,
  MembershipChangeInProgress,
  SlotRefused
])

/** Diagnostic data for investigating a fault. */
export const NodeReport = Schema.Struct({
  softwareVersion: Schema.String,
  runtime: Schema.String,
  /** The metrics in the Prometheus text format. */
  metrics: Schema.String,
  /** The most recent events, each as a line of JSON. */
  events: Schema.Array(Schema.String),
  files: Schema.Array(
    Schema.Struct({ path: Schema.String, bytes: Schema.Finite, mode: Schema.String })
  )
})

/** The header of `CatchUp` that lengthens its wait, in milliseconds. Release 2.0.0 ignores it. */
export const patienceHeader = "sealog-patience"

export class AdminApi extends RpcGroup.make(
  Rpc.make("AdminStatus", { success: NodeStatus }),
  /**
   * Waits until the responding node has applied everything that was committed before the request.
   * `isConfirmed` is false if no leader confirms that in time. See {@link patienceHeader}.
   */
  Rpc.make("CatchUp", { success: Schema.Struct({ isConfirmed: Schema.Boolean }) }),
  /** Returns the status of the other members that the responding node can reach. */
  Rpc.make("StatusSurvey", { success: Schema.Array(NodeStatus) }),
  /** Returns the status of the responding node. */
  Rpc.make("EncryptionStatus", { success: EncryptionStatus }),
  /** Returns the status of every known member. The responding node queries the others. */
  Rpc.make("EncryptionSurvey", { success: Schema.Array(SurveyedNode) }),
  /** The responding node checks the members as `EnableStorageEnvelope` would, and changes nothing. */
  Rpc.make("EncryptionPreflight", {
    success: Schema.Struct({
      /** The first step would fail with this error. It is a field, because older clients lack the tag. */
      refusal: Schema.optionalKey(EncryptionErrors.KekUnavailable)
    }),
    error: Schema.Union([CapabilityCheckFailed, MembershipChangeInProgress])
  }),
  Rpc.make("EnableStorageEnvelope", {
    success: Schema.Struct({
      index: Ids.LogIndex,
      wasAlreadyActive: Schema.Boolean,
      waitsFor
    }),
    error: Schema.Union([
      ...proposeFailures,
      CapabilityCheckFailed,
      EncryptionErrors.KekUnavailable,
      MembershipChangeInProgress
    ])
  }),
  Rpc.make("RotateDek", {
    payload: {
      purpose: Schema.Literals(["storage", "raft"]),
      replaces: Schema.optionalKey(Ids.KeyId)
    },
    success: Schema.Struct({
      keyId: Ids.KeyId,
      replacedKeyId: Ids.KeyId,
      index: Ids.LogIndex,
      wasAlreadyRotated: Schema.Boolean
    }),
    error: Schema.Union([
      ...rejections,
      EngineErrors.ProposalSuperseded,
      EncryptionErrors.DekUnknown,
      EncryptionErrors.EncryptionNotBootstrapped,
      EncryptionErrors.KekUnavailable,
      EncryptionErrors.RotationOutcomeUnknown,
      EncryptionErrors.TooManyDeks
    ])
  }),
  Rpc.make("EnableRaftEnvelope", {
    success: Schema.Struct({
      cutoverIndex: Ids.LogIndex,
      wasAlreadyActive: Schema.Boolean,
      barrierClosedMillis: Schema.Finite
    }),
    error: CutoverFailure
  }),
  /** Adds a slot for a KEK. */
  Rpc.make("SlotAdd", {
    payload: { slot: KeySlot },
    success: Schema.Struct({ index: Ids.LogIndex, wasAlreadyThere: Schema.Boolean }),
    error: SlotFailure
  }),
  Rpc.make("SlotsRemove", {
    payload: { names: Schema.Array(SlotName) },
    success: Schema.Struct({
      index: Ids.LogIndex,
      removed: Schema.Array(SlotName),
      waitsFor,
      fingerprint: Schema.optionalKey(Ids.Pin)
    }),
    error: Schema.Union([
      SlotFailure,
      SlotNeeded,
      EncryptionErrors.DekUnknown,
      EncryptionErrors.KekUnavailable,
      EncryptionErrors.RotationOutcomeUnknown,
      EncryptionErrors.TooManyDeks
    ])
  }),
  /** The request of release 2.0.0 for a rewrite, whose caller would wait in vain. It is always refused. */
  Rpc.make("Rewrite", { error: CapabilityCheckFailed }),
  /** Orders a rewrite. The caller must then have every member copy its state. */
  Rpc.make("RewriteByCopy", {
    success: Schema.Struct({
      keyId: Ids.KeyId,
      index: Ids.LogIndex,
      wasAlreadyBegun: Schema.Boolean
    }),
    error: Schema.Union([
      ...proposeFailures,
      CapabilityCheckFailed,
      EncryptionErrors.StorageEnvelopeNotEnabled,
      MembershipChangeInProgress
    ])
  }),
  /** Waits for the level to which a cluster raises itself. */
  Rpc.make("UpgradeFinish", upgrade),
  /** Raises the cluster to the newest level, which the previous release cannot read. */
  Rpc.make("UpgradeToNewest", upgrade),
  /** Returns the responding node's diagnostic data. */
  Rpc.make("NodeReport", { success: NodeReport }),
  /** Returns the cutover's progress on the responding node. */
  Rpc.make("CutoverProgress", { success: CutoverProgress }),
  /** Checks whether a cutover could start, and changes nothing. */
  Rpc.make("CutoverDryRun", { success: CutoverRehearsal, error: CutoverFailure })
) {}
