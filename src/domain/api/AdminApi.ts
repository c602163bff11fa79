/** The operator's RPC contract: status and the encryption phases (SPEC §2, §12). */

import * as Rpc from "effect/rpc/Rpc"
import * as RpcGroup from "effect/rpc/RpcGroup"
import * as Schema from "effect/Schema"
import { CapabilityCheckFailed, SlotNeeded } from "../capability/Errors.ts"
import { CapabilityReason } from "../capability/Reason.ts"
import * as Encryption from "../encryption/Errors.ts"
import { KeySlot, SlotName } from "../encryption/KeySlot.ts"
import { SlotRefused } from "../encryption/SlotErrors.ts"
import { RenouncedReason } from "../engine/Candidacy.ts"
import * as Engine from "../engine/Errors.ts"
import { Halt } from "../engine/Halt.ts"
import { Unready } from "../engine/Readiness.ts"
import * as Ids from "../Ids.ts"
import { MembershipChangeInProgress } from "../members/Errors.ts"
import { proposeFailures, rejections } from "./ProposeFailures.ts"

/** Of something that goes through all that a node keeps. */
const Pass = Schema.Struct({
  seenCount: Schema.Int,
  /** About how many there are. */
  rowCount: Schema.Int
})

export const NodeStatus = Schema.Struct({
  nodeName: Ids.NodeName,
  memberId: Ids.MemberId,
  incarnation: Ids.Incarnation,
  clusterId: Ids.ClusterId,
  bootCount: Schema.Int,
  /** A node that has halted is a `Follower` of nobody. */
  role: Schema.Literals(["Follower", "PreCandidate", "Candidate", "Leader"]),
  term: Ids.Term,
  leader: Schema.optionalKey(Ids.MemberId),
  lastIndex: Ids.LogIndex,
  commitIndex: Ids.LogIndex,
  appliedIndex: Ids.LogIndex,
  revision: Ids.Revision,
  phase: Schema.Literals([0, 1, 2]),
  /** Of the cluster; absent in answers of earlier releases. */
  level: Schema.optionalKey(Schema.Int),
  /** Why this node does not campaign; absent if it may. */
  candidacyRenounced: Schema.optionalKey(RenouncedReason),
  /** What has stopped this node for good; absent while it works. */
  halted: Schema.optionalKey(Halt),
  /** Why requests had better go to another node; absent if they are welcome here. */
  unready: Schema.optionalKey(Unready),
  /** Nodes that have introduced themselves here lately and are no members yet. */
  waiting: Schema.optionalKey(
    Schema.Array(Schema.Struct({ nodeName: Ids.NodeName, address: Schema.String }))
  ),
  /** Nodes that say to be members, and that no member known here confirms; absent if there are none. */
  unconfirmed: Schema.optionalKey(
    Schema.Array(Schema.Struct({ nodeName: Ids.NodeName, memberId: Ids.MemberId }))
  ),
  /** Keys that it has stored, about; absent, as all below, in answers of earlier releases. */
  keyCount: Schema.optionalKey(Schema.Int),
  /** What its state takes on its disk, without old values for watchers: a snapshot file is no larger. */
  stateBytes: Schema.optionalKey(Schema.Int),
  /** An audit that is under way here. */
  audit: Schema.optionalKey(Pass),
  /** A scrub that is under way here: the copy of the state, which takes most of its time. */
  scrub: Schema.optionalKey(Pass)
})
export type NodeStatus = typeof NodeStatus.Type

export const KeyStatus = Schema.Struct({
  id: Ids.KeyId,
  purpose: Schema.Literals(["storage", "raft"]),
  isActive: Schema.Boolean,
  createdIndex: Ids.LogIndex,
  /**
   * By the clock of the leader, in milliseconds since 1970; of a key from before the cluster kept dates, when
   * it was first seen. Absent if nobody knows.
   */
  createdMillis: Schema.optionalKey(Schema.Finite),
  /** Entries applied since: the replicated state has no clock. */
  ageEntries: Schema.Int,
  /** Things sealed under it, of an active one; absent where nobody counts. */
  sealCount: Schema.optionalKey(Schema.Int),
  /** Somebody who has a KEK that was removed, and an old copy, knows this one; absent if nobody does. */
  isExposed: Schema.optionalKey(Schema.Literal(true))
})

/** The last cutover that a node has run since it was opened, or the one that it runs. */
export const LastCutover = Schema.Struct({
  term: Ids.Term,
  /** Of each step that is over; of a run that went wrong, its last one until then. */
  stepMillis: Schema.Struct({
    gate: Schema.Finite,
    registration: Schema.Finite,
    drain: Schema.optionalKey(Schema.Finite),
    append: Schema.optionalKey(Schema.Finite),
    apply: Schema.optionalKey(Schema.Finite)
  }),
  /** Absent while it runs. */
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

/** Of sealing anew what the state had in clear, or under an old key. */
export const RewriteStatus = Schema.Struct({
  /** The storage DEK that everything is to be under. */
  keyId: Ids.KeyId,
  begunIndex: Ids.LogIndex,
  /** Of the entry after which nothing was left; 0 while it goes on. */
  endedIndex: Ids.LogIndex,
  /** Values and recorded results that it has come by, and about how many there are. */
  seenCount: Schema.Int,
  rowCount: Schema.Int,
  /** Absent until they are known, and once it is over. */
  rowsPerSecond: Schema.optionalKey(Schema.Finite),
  secondsLeft: Schema.optionalKey(Schema.Finite)
})
export type RewriteStatus = typeof RewriteStatus.Type

/** Which KEKs open the data keys. */
export const SlotsStatus = Schema.Struct({
  slots: Schema.Array(KeySlot),
  /** Of the KEK that this node has read last; absent if that slot was removed since. */
  own: Schema.optionalKey(SlotName),
  /** Of the entry that has changed them last; 0 if none has. */
  index: Ids.LogIndex,
  /** Nothing from before that entry is left in the log of this node, nor in what a restart may bring back. */
  isPast: Schema.Boolean
})
export type SlotsStatus = typeof SlotsStatus.Type

/** Of one node. What is replicated is as it has applied it. */
export const EncryptionStatus = Schema.Struct({
  nodeName: Ids.NodeName,
  memberId: Ids.MemberId,
  incarnation: Ids.Incarnation,
  appliedIndex: Ids.LogIndex,
  phase: Schema.Literals([0, 1, 2]),
  hasKek: Schema.Boolean,
  keys: Schema.Array(KeyStatus),
  /** 0 = not enabled. */
  storageEnvelopeIndex: Ids.LogIndex,
  /** 0 = not cut over. */
  cutoverIndex: Ids.LogIndex,
  isBarrierClosed: Schema.Boolean,
  /** Of the last time it was closed, in this opening. */
  barrierClosedMillis: Schema.optionalKey(Schema.Finite),
  isWrapFlagSet: Schema.Boolean,
  /** This incarnation as a writer. */
  writerId: Schema.optionalKey(Ids.WriterId),
  /** What this opening has taken under the active raft DEK: once it has led. */
  localEpoch: Schema.optionalKey(Ids.LocalEpoch),
  /** The newest that the registry has of this writer under the active raft DEK. */
  registeredEpoch: Schema.optionalKey(Ids.LocalEpoch),
  lastCutover: Schema.optionalKey(LastCutover),
  /** Absent if nobody has asked for it, and in answers of earlier releases. */
  rewrite: Schema.optionalKey(RewriteStatus),
  /** Absent without data keys, and in answers of earlier releases. */
  kek: Schema.optionalKey(SlotsStatus),
  /** By which clients know the cluster, and which has signed its backups; absent as above. */
  fingerprint: Schema.optionalKey(Ids.Pin)
})
export type EncryptionStatus = typeof EncryptionStatus.Type

/** A member, and its own status; else why there is none. */
export const SurveyedNode = Schema.Struct({
  id: Ids.MemberId,
  nodeName: Ids.NodeName,
  role: Schema.Literals(["voter", "learner"]),
  isLeader: Schema.Boolean,
  /** `HOST:PORT` for clients, if the node that was asked knows it. */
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

/** What a cutover would have met: every member, and why it could not take part, if so. */
export const CutoverRehearsal = Schema.Struct({
  /** Of a cutover that has happened already. */
  cutoverIndex: Schema.optionalKey(Ids.LogIndex),
  nodes: Schema.Array(
    Schema.Struct({
      nodeName: Ids.NodeName,
      softwareVersion: Schema.optionalKey(Schema.String),
      reason: Schema.optionalKey(CapabilityReason)
    })
  )
})

/** Where the cutover is that a node runs, and how long its steps took. */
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
  /** Absent if this opening of the node has run none. */
  timings: Schema.optionalKey(Schema.Struct({ ...LastCutover.fields, stepBeganAt: Schema.Finite }))
})

const CutoverFailure = Schema.Union([
  ...rejections,
  MembershipChangeInProgress,
  CapabilityCheckFailed,
  Encryption.EncryptionNotBootstrapped,
  Encryption.StorageEnvelopeNotEnabled,
  Encryption.DrainTimedOut,
  Encryption.RaftDekChanged,
  Encryption.CutoverOutcomeUnknown
])

const SlotFailure = Schema.Union([
  ...proposeFailures,
  CapabilityCheckFailed,
  Encryption.EncryptionNotBootstrapped,
  MembershipChangeInProgress,
  SlotRefused
])

/** For who looks into a fault. */
export const NodeReport = Schema.Struct({
  softwareVersion: Schema.String,
  runtime: Schema.String,
  /** As Prometheus reads them. */
  metrics: Schema.String,
  /** The last ones, each as a line of JSON. */
  events: Schema.Array(Schema.String),
  files: Schema.Array(
    Schema.Struct({ path: Schema.String, bytes: Schema.Finite, mode: Schema.String })
  )
})

export class AdminApi extends RpcGroup.make(
  Rpc.make("AdminStatus", { success: NodeStatus }),
  /** Of the other members that answer the node that is asked. */
  Rpc.make("StatusSurvey", { success: Schema.Array(NodeStatus) }),
  /** Of the node that is asked. */
  Rpc.make("EncryptionStatus", { success: EncryptionStatus }),
  /** Of every member that it knows; it asks the others. */
  Rpc.make("EncryptionSurvey", { success: Schema.Array(SurveyedNode) }),
  Rpc.make("EnableStorageEnvelope", {
    success: Schema.Struct({ index: Ids.LogIndex, wasAlreadyActive: Schema.Boolean }),
    error: Schema.Union([
      ...proposeFailures,
      CapabilityCheckFailed,
      Encryption.KekUnavailable,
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
      Engine.ProposalSuperseded,
      Encryption.DekUnknown,
      Encryption.EncryptionNotBootstrapped,
      Encryption.KekUnavailable,
      Encryption.RotationOutcomeUnknown,
      Encryption.TooManyDeks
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
  /** Unknown to members of earlier releases, as is the next one. */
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
      fingerprint: Schema.optionalKey(Ids.Pin)
    }),
    error: Schema.Union([
      SlotFailure,
      SlotNeeded,
      Encryption.DekUnknown,
      Encryption.KekUnavailable,
      Encryption.RotationOutcomeUnknown,
      Encryption.TooManyDeks
    ])
  }),
  /** Begins it; it goes on by itself. Unknown to members of earlier releases. */
  Rpc.make("Rewrite", {
    success: Schema.Struct({
      keyId: Ids.KeyId,
      index: Ids.LogIndex,
      wasAlreadyBegun: Schema.Boolean
    }),
    error: Schema.Union([
      ...proposeFailures,
      CapabilityCheckFailed,
      Encryption.StorageEnvelopeNotEnabled,
      MembershipChangeInProgress
    ])
  }),
  /** Unknown to members of earlier releases. */
  Rpc.make("UpgradeFinish", {
    success: Schema.Struct({ level: Schema.Int, wasAlreadyActive: Schema.Boolean }),
    error: Schema.Union([...proposeFailures, CapabilityCheckFailed, MembershipChangeInProgress])
  }),
  /** Of the node that is asked. Unknown to members of earlier releases. */
  Rpc.make("NodeReport", { success: NodeReport }),
  /** Of the node that is asked. Unknown to members of earlier releases. */
  Rpc.make("CutoverProgress", { success: CutoverProgress }),
  /** Proposes nothing. */
  Rpc.make("CutoverDryRun", { success: CutoverRehearsal, error: CutoverFailure })
) {}
