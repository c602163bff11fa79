/**
 * The counters behind a node's metrics. They count from the node's start.
 *
 * Each component increments its counters directly. An increment costs a few nanoseconds, which is cheap
 * enough for every request and entry. `layers/base/telemetry/NodeMetrics` exports the numbers. A counter
 * never decreases, and must never hold a key, a value or key material.
 * Proof: `test/layers/base/telemetry/Metrics.test.ts`.
 */
import type { CutoverEnd } from "../../encryption/cutover/CutoverMachine.ts"
import type { Step } from "../../encryption/cutover/CutoverTimings.ts"
import type { EnvelopeReason } from "../../encryption/Errors.ts"
import type * as ExpiryFault from "../../store/expiry/ExpiryFault.ts"
import { FailedTasks } from "./FailedTasks.ts"
import { Histogram } from "./Histogram.ts"
import { RequestCounts } from "./RequestCounts.ts"
import type * as RestartRisk from "./RestartRisk.ts"

/** The final outcome of a user request. Each request has exactly one outcome. */
export type ProposalFate =
  /** The request was applied, whether or not its caller was still waiting. */
  | "applied"
  /** The request is definitely not in the log. */
  | "refused"
  /** Another leader's entry replaced the request's entry. */
  | "superseded"
  /** The node stopped while the request was in flight. */
  | "stopped"
  /** This node skipped the request's entry by installing a snapshot, so it does not know the outcome. */
  | "unknown"
  /** The caller stopped waiting before the request was added to a batch. */
  | "withdrawn"

/** Why a user request was refused. Each reason is the tag of an error. */
export type RefusalReason =
  | "CutoverInFlight"
  | "LeaderNotReady"
  | "NodeStopped"
  | "NotLeader"
  | "SpaceLow"
  | "TooManyProposals"

/** What happened to a message from a peer. */
export type ReceivedFate =
  /** The Raft core processed the message. */
  | "stepped"
  /** The message was a response from a node that is not a member. */
  | "unknownPeer"
  /** No correct member could have sent the message. */
  | "implausible"
  /** The inbox was full. */
  | "dropped"

/** Why a client was disconnected. */
export type HangUpReason =
  /** The connection limit was reached. */
  | "limit"
  /** The client sent nothing for too long. */
  | "silent"
  /** The client did not read its answers for too long. */
  | "stalled"

export type EnvelopeKind = "raft" | "storage"

const failureReasons = (): Record<EnvelopeReason, number> => ({
  badFlag: 0,
  badVersion: 0,
  tagMismatch: 0,
  truncated: 0,
  unknownKeyId: 0
})

/** The progress of a scan over many rows. `rowCount` is an estimate. */
export interface Pass {
  readonly seenCount: number
  readonly rowCount: number
}

/** The counters of one node. They are kept in memory only, and are 0 whenever the node starts. Mutable. */
export class Counters {
  /** Finished user requests, by outcome. */
  readonly proposals: Record<ProposalFate, number> = {
    applied: 0,
    refused: 0,
    superseded: 0,
    stopped: 0,
    unknown: 0,
    withdrawn: 0
  }
  /** Refused requests, by reason. */
  readonly refusals: Record<RefusalReason, number> = {
    CutoverInFlight: 0,
    LeaderNotReady: 0,
    NodeStopped: 0,
    NotLeader: 0,
    SpaceLow: 0,
    TooManyProposals: 0
  }
  /** The number of callers that timed out. Their requests are also counted in `proposals`. */
  proposalTimeouts = 0
  /** The requests for keys that have arrived at this node. */
  readonly requests: RequestCounts = new RequestCounts()
  /** The reads of the state for clients, and the followers' requests for a read index. */
  reads = 0
  /** The number of requests per batch, for each batch that became a log entry. */
  readonly batchRequests = new Histogram([1, 2, 4, 8, 16, 32, 64, 128, 256, 512, 1024])
  /** The duration of each durable write of entries or hard state. */
  readonly logSyncSeconds = new Histogram([
    0.000_25, 0.000_5, 0.001, 0.002, 0.004, 0.008, 0.016, 0.032, 0.064, 0.128, 0.256, 0.512, 1, 2, 4
  ])
  /** The time to apply each batch of committed entries. */
  readonly applySeconds = new Histogram([
    0.000_25, 0.000_5, 0.001, 0.002, 0.004, 0.008, 0.016, 0.032, 0.064, 0.128, 0.256, 0.512, 1
  ])
  /**
   * The number of entries that this node appended as leader. Only entries of the kind `normal` count here,
   * whereas `entriesApplied` counts every kind.
   */
  entriesAppended = 0
  entriesApplied = 0
  /** When this process last completed a snapshot file, or 0 if it has not completed any. */
  snapshotSavedAtMillis = 0
  /** The bytes of the snapshots that this process has received from leaders. */
  snapshotReceivedBytes = 0
  /** The progress of a running audit or scrub. */
  readonly passes: Partial<Record<"audit" | "comparison" | "scan" | "scrub", Pass>> = {}
  /** The completed scans for damage. */
  scans = 0
  /** The expired keys that this node has deleted as leader. */
  expiredKeys = 0
  /** The puts to which this node has given a deadline as leader. */
  expiringPuts = 0
  /** How long ago the earliest deadline of a stored key has passed, or 0. */
  oldestDueMillis = 0
  expiryFault: ExpiryFault.Reason | undefined = undefined
  /** The detail of each current finding of the restart check. */
  readonly restartRisks: Map<RestartRisk.Reason, string> = new Map()
  /** Why the restart check cannot load the KEK file, if it cannot. */
  kekProblem: string | undefined = undefined
  /** True while the log has no name on the disk. The node then refuses writes, and avoids leading. */
  isLogDeleted = false
  readonly failedTasks: FailedTasks = new FailedTasks()
  /** Why the leader's latest step of a purge failed, if it did. */
  purgeObstacle: string | undefined = undefined
  /** What a running scrub waits for, if anything. */
  scrubWaitsFor: "catchUp" | "readers" | undefined = undefined
  /** When the running scrub began to copy the state: the applied index, and the monotonic time. */
  scrubBegan: { readonly index: number; readonly atMillis: number } = { index: 0, atMillis: 0 }
  /** The number of encryptions. `raft` counts appended log entries, and `storage` counts stored values. */
  readonly seals: Record<EnvelopeKind, number> = { raft: 0, storage: 0 }
  /** The number of decryptions. `raft` counts log entries, and `storage` counts stored values. */
  readonly opens: Record<EnvelopeKind, number> = { raft: 0, storage: 0 }
  /** The number of failed decryptions, by kind of data and by reason. */
  readonly openFailures: Record<EnvelopeKind, Record<EnvelopeReason, number>> = {
    raft: failureReasons(),
    storage: failureReasons()
  }
  /** The messages received from peers, by outcome. */
  readonly receivedMessages: Record<ReceivedFate, number> = {
    stepped: 0,
    unknownPeer: 0,
    implausible: 0,
    dropped: 0
  }
  /** Client connections that this node has closed. */
  readonly clientHangUps: Record<HangUpReason, number> = { limit: 0, silent: 0, stalled: 0 }
  /** The lines of the access log that were dropped, or whose write failed. */
  lostAccessLines = 0
  /** The number of times that this node has become leader. */
  leadershipsGained = 0
  /** The total time for which user requests were blocked by a cutover (the switch to a sealed log). */
  barrierClosedSeconds = 0
  /** The total time of each step of the cutover (the switch to a sealed log), over all finished runs. */
  readonly cutoverStepSeconds: Record<Step, number> = {
    gate: 0,
    registration: 0,
    drain: 0,
    append: 0,
    apply: 0
  }
  /** This node's attempts at the cutover (the switch to a sealed log), by outcome. */
  readonly cutovers: Record<CutoverEnd["_tag"], number> = {
    CallerLeft: 0,
    CutOver: 0,
    DrainTimedOut: 0,
    MarkerRefused: 0,
    RaftDekChanged: 0,
    TermLeft: 0
  }

  /** Call this when a user request is refused on arrival, before it joins a batch. */
  refused(reason: RefusalReason): void {
    this.proposals.refused += 1
    this.refusals[reason] += 1
  }

  /**
   * Call this when a batch of `count` requests could not be appended. The requests normally count as
   * `refused`. If `reason` is `NodeStopped`, they count as `stopped` instead, because the batch may have
   * reached the log before the node stopped.
   */
  notAppended(reason: RefusalReason, count: number): void {
    if (reason === "NodeStopped") {
      this.proposals.stopped += count
      return
    }
    this.proposals.refused += count
    this.refusals[reason] += count
  }
}
