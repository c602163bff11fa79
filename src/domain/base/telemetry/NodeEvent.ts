/**
 * The events that a node writes to its diagnostic log. Each event is logged once, when it happens.
 *
 * An event cannot reveal a stored key or value, because events hold only numbers, literals and the messages
 * of typed errors. This does not hold for an error caused by a bug, which is logged verbatim with its stack.
 *
 * An event that can occur for each request or entry must be rate-limited.
 * Proof: `test/domain/base/telemetry/NodeEvent.test.ts`, `test/layers/encryption/keys/Secrecy.test.ts`.
 */

import type { CutoverEnd } from "../../encryption/cutover/CutoverMachine.ts"
import type { KeyPurpose } from "../../encryption/DataKey.ts"
import type {
  ClusterId,
  Incarnation,
  KeyId,
  LocalEpoch,
  LogIndex,
  MemberId,
  NodeName,
  Term
} from "../../Ids.ts"
import * as PrintableText from "../../PrintableText.ts"
import type { RenouncedReason } from "../../replication/engine/Candidacy.ts"
import type { Phase, PhaseMillis } from "../../replication/engine/Timeline.ts"
import type { Message } from "../../replication/raft/Message.ts"
import type { Implausible } from "../../replication/raft/Plausibility.ts"
import type { Kind, Outcome } from "./RequestCounts.ts"

/** The details of a slow write request. Both the logged event and the tracing span include them. */
export interface SlowRequest extends PhaseMillis {
  /** `Applied` on success, the error's tag on failure, or `Abandoned` if the caller stopped waiting. */
  readonly outcome: string
  /** The last phase that the request reached. */
  readonly lastPhase: Phase
}

/** The details of a slow read. The gets of one frame count as one read. */
interface SlowRead {
  readonly kind: Kind
  readonly client: string
  readonly totalMillis: number
  readonly outcome: Outcome
  readonly requestCount: number
  readonly sentBytes: number
}

export type NodeEvent =
  /** Every start-up check has passed, and the engine's loop starts. */
  | {
      readonly _tag: "Opened"
      readonly version: string
      readonly clusterId: ClusterId
      readonly incarnation: Incarnation
      readonly bootCount: number
      readonly term: Term
      readonly firstIndex: LogIndex
      readonly lastIndex: LogIndex
      readonly appliedIndex: LogIndex
      readonly phase: 0 | 1 | 2
      readonly cutoverIndex: LogIndex
      readonly hasKek: boolean
    }
  /**
   * The KEK file's permission bits let its group read it. The node accepts the file anyway, because the bits
   * look the same when an access control list (ACL) lets just one extra user read the file.
   */
  | { readonly _tag: "KekReadableByGroup"; readonly file: string; readonly mode: string }
  /** The certificate that the node presents to outside clients was reloaded from its files. */
  | { readonly _tag: "CertificateRenewed"; readonly endsAt: string }
  | { readonly _tag: "CertificateNotRenewed"; readonly problem: string }
  | { readonly _tag: "LeadershipGained"; readonly term: Term }
  | {
      readonly _tag: "LeadershipLost"
      /** The term in which this node led. */
      readonly term: Term
      readonly leader: MemberId | undefined
      /** True if the node gave up the leadership because it was asked to, or in order to shut down. */
      readonly isRequested?: boolean
    }
  /** This node may now encrypt log entries with the raft DEK `keyId`. The permission ends at a restart. */
  | { readonly _tag: "Registered"; readonly keyId: KeyId; readonly localEpoch: LocalEpoch }
  | { readonly _tag: "CandidacyRenounced"; readonly reason: RenouncedReason }
  | { readonly _tag: "CandidacyResumed"; readonly keyId: KeyId }
  | { readonly _tag: "PhaseEntered"; readonly phase: 1 | 2; readonly index: LogIndex }
  /** This node has applied a key rotation. `keyId` is the new active DEK for `purpose`. */
  | {
      readonly _tag: "DekRotated"
      readonly purpose: KeyPurpose
      readonly keyId: KeyId
      readonly index: LogIndex
    }
  /** The re-encryption of stored data has finished on this node. Its older data now uses `keyId`. */
  | {
      readonly _tag: "RewriteEnded"
      readonly keyId: KeyId
      readonly index: LogIndex
      /** How many rows the rewrite examined, counting values, watch history and the results of sessions. */
      readonly seenCount: number
    }
  /** An automatic rotation was due, but this leader could not generate a key. */
  | { readonly _tag: "DekNotRotated"; readonly keyId: KeyId; readonly reason: string }
  /** This node has applied a membership change. */
  | {
      readonly _tag: "MembershipChanged"
      readonly index: LogIndex
      readonly voterCount: number
      readonly learnerCount: number
      /** True during a joint configuration, which needs majorities of both the old and the new voters. */
      readonly isJoint: boolean
    }
  /** An invited node could not be added yet. The invited node will try again. */
  | { readonly _tag: "InvitedNotAdded"; readonly name: NodeName; readonly detail: string }
  /** This leader has sent its state to a member that was too far behind. */
  | { readonly _tag: "SnapshotSent"; readonly peer: MemberId; readonly index: LogIndex }
  | { readonly _tag: "SnapshotNotSent"; readonly peer: MemberId; readonly reason: string }
  /** This node has replaced its state with a snapshot. */
  | { readonly _tag: "SnapshotInstalled"; readonly index: LogIndex }
  /**
   * A scrub has finished. The new Raft log starts at `logIndex`. `stateIndex` was the node's applied index
   * when the node began to copy the state.
   */
  | { readonly _tag: "Scrubbed"; readonly logIndex: LogIndex; readonly stateIndex: LogIndex }
  | { readonly _tag: "SnapshotNotInstalled"; readonly peer: MemberId; readonly reason: string }
  /** `reason` is the reason of the mark, or `requested` for a rebuild that the operator asked for. */
  | { readonly _tag: "DamageMarked" | "DamageCleared" | "RebuildStarted"; readonly reason: string }
  /** The member `name` has sent no usable state. Logged whenever `detail` changes. */
  | { readonly _tag: "RebuildWaiting"; readonly name: NodeName; readonly detail: string }
  /** This node has installed the state that the member `name` had at `index`. */
  | { readonly _tag: "StateRebuilt"; readonly name: NodeName; readonly index: LogIndex }
  /** This node has founded a cluster that is encrypted from the start. */
  | { readonly _tag: "FoundedSealed" }
  /** This node is no longer a member. `index` is the log index of the removal, if known. */
  | { readonly _tag: "Removed"; readonly index?: LogIndex }
  /** The cutover to an encrypted log has started, and its barrier blocks user requests. */
  | { readonly _tag: "CutoverStarted"; readonly term: Term; readonly inFlightCount: number }
  | { readonly _tag: "CutoverDrained"; readonly afterMillis: number }
  | {
      readonly _tag: "MarkerAppended"
      readonly index: LogIndex
      readonly afterMillis: number
    }
  /** The cutover has ended, and its barrier lets user requests through again. */
  | {
      readonly _tag: "CutoverEnded"
      readonly end: CutoverEnd["_tag"]
      readonly barrierClosedMillis: number
    }
  /** A cutover was requested, and refused before it changed anything. */
  | { readonly _tag: "CutoverRefused"; readonly error: string; readonly reason: string }
  /** A write to the Raft log took longer than it should. */
  | {
      readonly _tag: "LogSyncSlow"
      readonly millis: number
      readonly entryCount: number
      /** How many other slow writes went unlogged since the last report, because of rate limiting. */
      readonly unreportedCount: number
    }
  /** The engine has been waiting for a disk for `millis`, and still waits. */
  | { readonly _tag: "DiskWaitLong"; readonly disk: "log" | "state"; readonly millis: number }
  /** A write took longer than `slowRequestMillis` on this leader, or a read on this member. */
  | ({ readonly _tag: "RequestSlow"; readonly unreportedCount: number } & (SlowRead | SlowRequest))
  /** The thread was busy or got no CPU time for `millis`, and the node answered nothing meanwhile. */
  | {
      readonly _tag: "ThreadHeld"
      readonly millis: number
      /** How many other stalls went unlogged since the last report, because of rate limiting. */
      readonly unreportedCount: number
    }
  /** A background task met an unexpected exception. */
  | {
      readonly _tag: "TaskFailed"
      readonly task: string
      readonly reason: string
      readonly stack: string | undefined
      readonly unreportedCount: number
    }
  /** A client was disconnected because the node has reached its connection limit. */
  | {
      readonly _tag: "ClientConnectionsFull"
      readonly connectionsMax: number
      /** How many other disconnections went unlogged since the last report, because of rate limiting. */
      readonly unreportedCount: number
    }
  /** The node could not create the socket for local clients in its data directory. */
  | { readonly _tag: "LocalSocketMissing"; readonly cause: string }
  /** The socket for local clients had vanished, and is now at `path`. */
  | { readonly _tag: "LocalSocketRebound"; readonly path: string }
  /** A start would not find the files or the KEK that this node is using. */
  | {
      readonly _tag: "RestartUnsafe"
      readonly reason: string
      readonly detail: string
      readonly advice: string
    }
  | { readonly _tag: "RestartRiskEnded"; readonly reason: string }
  | { readonly _tag: "KekFileUnreadable"; readonly detail: string }
  /** A caller asked to change the members, keys, access or leader. Failed requests are logged too. */
  | {
      readonly _tag: "Administered"
      readonly request: string
      /** The request's target: a member, client, KEK or data key. Cluster-wide requests have no target. */
      readonly what?: string | undefined
      readonly caller: string
      readonly outcome: string
    }
  /** The cluster key was replaced, but a client's access file still has the old key's fingerprint. */
  | {
      readonly _tag: "ClientKnowsOldKey"
      readonly client: string
      /** How many repeats of this event went unlogged since the last report, because of rate limiting. */
      readonly unreportedCount: number
    }
  /** A caller lacks the permission for its request. */
  | {
      readonly _tag: "RequestDenied"
      readonly request: string
      readonly caller: string
      readonly reason: string
      /** How many other refusals went unlogged since the last report, because of rate limiting. */
      readonly unreportedCount: number
    }
  | { readonly _tag: "SpaceBelowMark"; readonly freeBytes: number; readonly freeBytesMin: number }
  | { readonly _tag: "SpaceAboveMark"; readonly freeBytes: number; readonly freeBytesMin: number }
  /** The process is running out of file descriptors. Without them it cannot accept connections. */
  | { readonly _tag: "DescriptorsLow"; readonly openCount: number; readonly countMax: number }
  | { readonly _tag: "DescriptorsEnough"; readonly openCount: number; readonly countMax: number }
  /** This node could not store writes, so it passed the leadership to a member that seemed to have room. */
  | { readonly _tag: "HandedOverForSpace"; readonly to: MemberId; readonly freeBytes: number }
  /** A member became unreachable, or reachable again. Logged only if the member was connected before. */
  | { readonly _tag: "PeerAway" | "PeerReached"; readonly peer: MemberId; readonly name: NodeName }
  /** This node or the peer refused a connection. Logged once for each new reason. */
  | {
      readonly _tag: "PeerRefused"
      readonly peer: number
      readonly name: string
      readonly reason: string
      readonly detail: string
    }
  /** A message that no correct member could have sent. Logged once for each member and problem. */
  | {
      readonly _tag: "MessageImplausible"
      readonly peer: MemberId
      readonly kind: Message["_tag"]
      readonly problem: Implausible
    }
  /** This node has lost entries that it had acknowledged. Logged when it notices, and at each start. */
  | { readonly _tag: "LogRolledBack"; readonly detail: string }
  /** This node is not a member of a cluster yet. Logged whenever the reason for waiting changes. */
  | { readonly _tag: "AdmissionWaiting"; readonly detail: string }
  /** This node or a peer refused a request to form a cluster. Logged once for each reason. */
  | {
      readonly _tag: "IntroductionRefused"
      readonly name: string
      readonly reason: string
      readonly detail: string
    }
  /** The node was asked to stop. It starts no new requests, and lets running requests finish. */
  | { readonly _tag: "Draining" }
  /** The node is shutting down cleanly. */
  | { readonly _tag: "Stopping" }
  /** An instance with `--database` waits for another process's seat. */
  | { readonly _tag: "StandingBy" }
  | { readonly _tag: "SeatTaken" }
  /** The instance has closed its node, and becomes a standby. */
  | { readonly _tag: "SeatLost"; readonly reason: string }
  /** The node has stopped after a failure. Nothing is applied or answered until a restart. */
  | {
      readonly _tag: "Halted"
      readonly error: string
      readonly reason: string
      /** The index of the log entry at which the node halted. */
      readonly index?: number
      /** The stack trace, if the cause was a bug or an exception from the state machine. */
      readonly stack?: string | undefined
    }

export type NodeEventTag = NodeEvent["_tag"]

export type Severity = "Info" | "Warn" | "Error"

/** The severity and the fixed text of a log line. */
export interface Line {
  readonly severity: Severity
  readonly message: string
}

const lines: Record<NodeEventTag, Line> = {
  Opened: { severity: "Info", message: "node opened its data directory and is starting" },
  KekReadableByGroup: {
    severity: "Info",
    message:
      "the KEK file is readable by its group, or by the users in its access control list (ACL)"
  },
  CertificateRenewed: { severity: "Info", message: "loaded a new certificate" },
  CertificateNotRenewed: {
    severity: "Error",
    message:
      "the certificate files have changed, but the new files cannot be used; the previous certificate stays in use"
  },
  LeadershipGained: { severity: "Info", message: "became leader" },
  LeadershipLost: { severity: "Warn", message: "no longer the leader" },
  Registered: {
    severity: "Info",
    message: "this node has registered with the cluster, and may now encrypt log entries"
  },
  CandidacyRenounced: {
    severity: "Error",
    message: "this node cannot become the leader, because it cannot encrypt log entries"
  },
  CandidacyResumed: {
    severity: "Info",
    message: "this node can become the leader again, because a new raft data key is active"
  },
  PhaseEntered: { severity: "Info", message: "the cluster entered a new encryption phase" },
  DekRotated: { severity: "Info", message: "a new data key is active" },
  RewriteEnded: {
    severity: "Info",
    message:
      "rewrite finished on this node: its older values are now encrypted with the rewrite's storage data key"
  },
  DekNotRotated: {
    severity: "Error",
    message:
      "the raft data key must be rotated before a node's epochs run out, but the rotation failed"
  },
  MembershipChanged: { severity: "Info", message: "the membership has changed" },
  SnapshotSent: { severity: "Info", message: "sent a snapshot to a member" },
  SnapshotNotSent: {
    severity: "Warn",
    message: "could not send a snapshot to a member; retrying"
  },
  Scrubbed: {
    severity: "Info",
    message: "scrub finished: the log and the state were copied to new files"
  },
  SnapshotInstalled: {
    severity: "Info",
    message: "installed a snapshot in place of the log and the state"
  },
  SnapshotNotInstalled: {
    severity: "Warn",
    message: "could not install a received snapshot; the leader will send another"
  },
  DamageMarked: { severity: "Error", message: "this node's state is marked as damaged" },
  DamageCleared: { severity: "Info", message: "this node's state is no longer marked as damaged" },
  RebuildStarted: { severity: "Warn", message: "rebuilding the state from another member" },
  RebuildWaiting: { severity: "Warn", message: "could not get the state from a member" },
  StateRebuilt: {
    severity: "Warn",
    message: "rebuilt the state from another member; check this node's disk"
  },
  FoundedSealed: {
    severity: "Info",
    message:
      "this cluster is encrypted: its data cannot be read without the KEK. Keep a copy of the KEK, or create a recovery key: sealog encryption slot add NAME --recovery"
  },
  Removed: {
    severity: "Warn",
    message:
      "this node was removed from the cluster; stop it once `sealog status --check` passes at a member. To add it again, run `sealog member invite` there, empty its data directory, and start it with the printed --join flag"
  },
  CutoverStarted: { severity: "Info", message: "cutover: started, new writes are paused" },
  CutoverDrained: { severity: "Info", message: "cutover: writes in progress have finished" },
  MarkerAppended: {
    severity: "Info",
    message: "cutover: marker appended to the log; all later entries will be encrypted"
  },
  CutoverEnded: { severity: "Info", message: "cutover: ended, writes are no longer paused" },
  CutoverRefused: { severity: "Warn", message: "cutover refused" },
  LogSyncSlow: {
    severity: "Warn",
    message:
      "a write to the log was slow; check the disk or database that holds the log. In a program that embeds the node, also check whether other work fills Node's thread pool (UV_THREADPOOL_SIZE)"
  },
  DiskWaitLong: {
    severity: "Warn",
    message:
      "the node is waiting for the disk that holds its log or its state; check that disk. If the other members go on without this node, it sends its clients to them"
  },
  RequestSlow: {
    severity: "Warn",
    message:
      "a request was slow; the fields show the steps of a write, or the client and size of a read"
  },
  TaskFailed: {
    severity: "Error",
    message:
      "a background task failed unexpectedly; report this line, unless its reason is a lack of memory"
  },
  ThreadHeld: {
    severity: "Warn",
    message:
      "the node's thread was blocked and could not answer requests; check that the process gets enough CPU time, and that reads from its disk are fast"
  },
  ClientConnectionsFull: {
    severity: "Warn",
    message: "refusing new clients: this node has reached its connection limit"
  },
  LocalSocketMissing: {
    severity: "Warn",
    message:
      "could not create the socket in the data directory; connect through the node's client address instead"
  },
  LocalSocketRebound: {
    severity: "Warn",
    message: "the socket in the data directory has vanished; pass this path to --endpoint"
  },
  RestartUnsafe: { severity: "Error", message: "this node would not survive a restart" },
  RestartRiskEnded: { severity: "Info", message: "a finding of the restart check has ended" },
  KekFileUnreadable: {
    severity: "Warn",
    message: "the KEK file cannot be loaded now; the next start needs it"
  },
  Administered: { severity: "Info", message: "a change to the cluster was requested" },
  ClientKnowsOldKey: {
    severity: "Warn",
    message:
      "a client's access file still has an old fingerprint of the cluster; put the new fingerprint into that file"
  },
  RequestDenied: {
    severity: "Warn",
    message: "a request was refused: the caller does not have the required permission"
  },
  SpaceBelowMark: { severity: "Error", message: "free space is low: writes are refused" },
  SpaceAboveMark: { severity: "Info", message: "there is enough free space again" },
  DescriptorsLow: {
    severity: "Error",
    message:
      "file descriptors are running out: connections will be refused; raise the limit of open files"
  },
  DescriptorsEnough: { severity: "Info", message: "there are enough file descriptors again" },
  HandedOverForSpace: {
    severity: "Warn",
    message: "free space is low, or the log was deleted: handed the leadership to another member"
  },
  PeerAway: { severity: "Warn", message: "a member has become unreachable" },
  PeerReached: { severity: "Info", message: "a member can be reached again" },
  PeerRefused: {
    severity: "Warn",
    message: "a connection between this node and a peer was refused"
  },
  MessageImplausible: {
    severity: "Error",
    message:
      "dropped an invalid message from another member; check that member for a bug or damaged data"
  },
  LogRolledBack: { severity: "Error", message: "the log of this node went back in time" },
  AdmissionWaiting: { severity: "Info", message: "waiting to become a member of a cluster" },
  InvitedNotAdded: { severity: "Warn", message: "an invited node cannot be added yet" },
  IntroductionRefused: {
    severity: "Warn",
    message: "a request to form a cluster was refused"
  },
  Draining: { severity: "Info", message: "stopping: waiting for requests in progress to finish" },
  Stopping: { severity: "Info", message: "node is stopping" },
  StandingBy: {
    severity: "Info",
    message: "another process holds the log; waiting until it stops, or is silent for ten seconds"
  },
  SeatTaken: { severity: "Info", message: "this instance holds the log, and opens it" },
  SeatLost: {
    severity: "Warn",
    message: "this instance has closed the log, and becomes a standby"
  },
  Halted: { severity: "Error", message: "node halted" }
}

export const eventTags = Object.keys(lines) as ReadonlyArray<NodeEventTag>

/** Returns the severity and the message of an event. The event's fields are logged as annotations. */
export function lineOf(event: NodeEvent): Line {
  const line = lines[event._tag]
  if (event._tag === "CutoverEnded" && event.end !== "CutOver") return { ...line, severity: "Warn" }
  if (event._tag === "LeadershipLost" && event.isRequested) return { ...line, severity: "Info" }
  // Every member of a program may start the encryption. All but one then wait for the running cutover.
  if (event._tag === "CutoverRefused" && event.error === "CutoverInFlight") {
    return { ...line, severity: "Info" }
  }
  return line
}

/**
 * Returns the fields as they appear in a log line. Text is made printable, and undefined fields are dropped.
 */
export const fieldsOf = ({ _tag, ...fields }: NodeEvent): Readonly<Record<string, unknown>> => ({
  event: _tag,
  ...Object.fromEntries(
    Object.entries(fields).flatMap(([name, value]) =>
      value === undefined ? [] : [[name, PrintableText.within(value)]]
    )
  )
})

/** The log levels that routine events can have. */
export const routineLevels = ["Debug", "Info"] as const
export type RoutineLevel = (typeof routineLevels)[number]

/**
 * The events that a healthy node logs whenever it starts, elects a leader, catches up or stops.
 *
 * An embedded node logs these events at `Debug`. All other events keep their severity, because an operator
 * may need to see them. Those other events include administrative requests, changes of encryption keys,
 * waiting for admission, and recovery from a problem.
 */
const routineTags: ReadonlySet<NodeEventTag> = new Set<NodeEventTag>([
  "Opened",
  "LeadershipGained",
  "LeadershipLost",
  "Registered",
  // Every new cluster logs these two events, and a node logs them again when it replays the Raft log.
  "MembershipChanged",
  "PhaseEntered",
  // Routine for an embedded node, because the program itself asked for an encrypted cluster.
  "FoundedSealed",
  "SnapshotSent",
  "SnapshotInstalled",
  "CutoverStarted",
  "CutoverDrained",
  "MarkerAppended",
  // The procedure that causes these three events reports them to its caller.
  "CutoverEnded",
  "RewriteEnded",
  "Scrubbed",
  "Draining",
  "Stopping"
])

/**
 * Whether the event is routine. A warning is never routine. For example, `LeadershipLost` is routine after a
 * planned hand-over, but is a warning otherwise.
 */
export const isRoutine = (event: NodeEvent): boolean =>
  routineTags.has(event._tag) && lineOf(event).severity === "Info"
