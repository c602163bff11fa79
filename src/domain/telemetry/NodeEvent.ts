/**
 * What an operator wants to read in the log of a node: each thing once, when it happens.
 *
 * The fields are numbers, literals and the messages of typed errors, so a log line has no room for a
 * key or a value; only a bug is told as it is, with its stack. What must never happen: an event per
 * request or per entry. Proof: `test/domain/telemetry/NodeEvent.test.ts`,
 * `test/layers/encryption/Secrecy.test.ts`.
 */
import type { KeyPurpose } from "../encryption/DataKey.ts"
import type { RenouncedReason } from "../engine/Candidacy.ts"
import type { Phase, PhaseMillis } from "../engine/Timeline.ts"
import type {
  ClusterId,
  Incarnation,
  KeyId,
  LocalEpoch,
  LogIndex,
  MemberId,
  NodeName,
  Term
} from "../Ids.ts"
import * as PrintableText from "../PrintableText.ts"
import type { Message } from "../raft/Message.ts"
import type { Implausible } from "../raft/Plausibility.ts"
import type { CutoverEndTag } from "./Counters.ts"

/** The figures that the event and the span of a slow write share. */
export interface SlowRequest extends PhaseMillis {
  /** `Applied`, `Abandoned` if the caller stopped waiting, or the tag of the error. */
  readonly outcome: string
  /** The phase in which the request ended. */
  readonly lastPhase: Phase
}

export type NodeEvent =
  /** Every guard of the node has passed; its loop begins. */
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
  /** The file is taken; an access list for one user looks like rights of the group. */
  | { readonly _tag: "KekReadableByGroup"; readonly file: string; readonly mode: string }
  /** The one that outsiders are shown; from its files. */
  | { readonly _tag: "CertificateRenewed"; readonly endsAt: string }
  | { readonly _tag: "CertificateNotRenewed"; readonly problem: string }
  | { readonly _tag: "LeadershipGained"; readonly term: Term }
  | {
      readonly _tag: "LeadershipLost"
      /** The one that was led. */
      readonly term: Term
      readonly leader: MemberId | undefined
      /** Somebody has asked this node to hand it over, or it stops. */
      readonly isRequested?: boolean
    }
  /** This opening may seal under that raft DEK. */
  | { readonly _tag: "Registered"; readonly keyId: KeyId; readonly localEpoch: LocalEpoch }
  | { readonly _tag: "CandidacyRenounced"; readonly reason: RenouncedReason }
  | { readonly _tag: "CandidacyResumed"; readonly keyId: KeyId }
  | { readonly _tag: "PhaseEntered"; readonly phase: 1 | 2; readonly index: LogIndex }
  /** Another DEK is the active one of its purpose; applied here. */
  | {
      readonly _tag: "DekRotated"
      readonly purpose: KeyPurpose
      readonly keyId: KeyId
      readonly index: LogIndex
    }
  /** All that the state holds is under that DEK; applied here. */
  | {
      readonly _tag: "RewriteEnded"
      readonly keyId: KeyId
      readonly index: LogIndex
      /** Values, old ones too, and recorded results. */
      readonly seenCount: number
    }
  /** By this leader itself, for which it was time. */
  | { readonly _tag: "DekNotRotated"; readonly keyId: KeyId; readonly reason: string }
  /** A change of the membership is applied here. */
  | {
      readonly _tag: "MembershipChanged"
      readonly index: LogIndex
      readonly voterCount: number
      readonly learnerCount: number
      /** Both the old and the new voters decide until a second change. */
      readonly isJoint: boolean
    }
  /** It was invited, and comes again. */
  | { readonly _tag: "InvitedNotAdded"; readonly name: NodeName; readonly detail: string }
  /** A member that was too far behind has been sent the state. */
  | { readonly _tag: "SnapshotSent"; readonly peer: MemberId; readonly index: LogIndex }
  | { readonly _tag: "SnapshotNotSent"; readonly peer: MemberId; readonly reason: string }
  /** It is the state of this node now. */
  | { readonly _tag: "SnapshotInstalled"; readonly index: LogIndex }
  /** First what the log has held since, then with what the state was begun. */
  | { readonly _tag: "Scrubbed"; readonly logIndex: LogIndex; readonly stateIndex: LogIndex }
  | { readonly _tag: "SnapshotNotInstalled"; readonly peer: MemberId; readonly reason: string }
  /** This node has founded a cluster that is sealed from its first entry on. */
  | { readonly _tag: "FoundedSealed" }
  /** This node is not a member any more. Without an index another member said so. */
  | { readonly _tag: "Removed"; readonly index?: LogIndex }
  /** The barrier is closed to user requests. */
  | { readonly _tag: "CutoverStarted"; readonly term: Term; readonly inFlightCount: number }
  | { readonly _tag: "CutoverDrained"; readonly afterMillis: number }
  | {
      readonly _tag: "MarkerAppended"
      readonly index: LogIndex
      readonly afterMillis: number
    }
  /** The barrier opens again. */
  | {
      readonly _tag: "CutoverEnded"
      readonly end: CutoverEndTag
      readonly barrierClosedMillis: number
    }
  /** Asked for, and refused before anything happened. */
  | { readonly _tag: "CutoverRefused"; readonly error: string; readonly reason: string }
  /** A write to the log took longer than it should. */
  | {
      readonly _tag: "LogSyncSlow"
      readonly millis: number
      readonly entryCount: number
      /** Slow writes since the last report that were not reported. */
      readonly unreportedCount: number
    }
  /** A write took longer than `slowRequestMillis` on this leader. */
  | ({ readonly _tag: "RequestSlow"; readonly unreportedCount: number } & SlowRequest)
  /** The node did one thing for so long, or was not run, and answered nobody meanwhile. */
  | {
      readonly _tag: "ThreadHeld"
      readonly millis: number
      /** The same since the last report that was not reported. */
      readonly unreportedCount: number
    }
  /** A client was hung up on, because there are as many as there may be. */
  | {
      readonly _tag: "ClientConnectionsFull"
      readonly connectionsMax: number
      /** Clients hung up on since the last report that were not reported. */
      readonly unreportedCount: number
    }
  /** The socket in the data directory could not be made. */
  | { readonly _tag: "LocalSocketMissing"; readonly cause: string }
  /** Somebody has asked this node to change members, keys, access or who leads; `outcome` may be an error. */
  | {
      readonly _tag: "Administered"
      readonly request: string
      /** The member, client, KEK or data key that it is about; absent if it is about the whole cluster. */
      readonly what?: string | undefined
      readonly caller: string
      readonly outcome: string
    }
  /** Its access file has the fingerprint of a key of the cluster that was replaced. */
  | {
      readonly _tag: "ClientKnowsOldKey"
      readonly client: string
      /** The same since the last report that was not reported. */
      readonly unreportedCount: number
    }
  /** Somebody may not do what he has asked this node for. */
  | {
      readonly _tag: "RequestDenied"
      readonly request: string
      readonly caller: string
      readonly reason: string
      /** Refusals since the last report that were not reported. */
      readonly unreportedCount: number
    }
  | { readonly _tag: "SpaceBelowMark"; readonly freeBytes: number; readonly freeBytesMin: number }
  | { readonly _tag: "SpaceAboveMark"; readonly freeBytes: number; readonly freeBytesMin: number }
  /** Of the process; without any it takes no connection. */
  | { readonly _tag: "DescriptorsLow"; readonly openCount: number; readonly countMax: number }
  | { readonly _tag: "DescriptorsEnough"; readonly openCount: number; readonly countMax: number }
  /** This node led, and refused writes; that member has room, or does not say. */
  | { readonly _tag: "HandedOverForSpace"; readonly to: MemberId; readonly freeBytes: number }
  /** Of a member that was connected before. */
  | { readonly _tag: "PeerAway" | "PeerReached"; readonly peer: MemberId; readonly name: NodeName }
  /** By either side; once for each new reason. */
  | {
      readonly _tag: "PeerRefused"
      readonly peer: number
      readonly name: string
      readonly reason: string
      readonly detail: string
    }
  /** A message that no correct member can have sent; once for each member and problem. */
  | {
      readonly _tag: "MessageImplausible"
      readonly peer: MemberId
      readonly kind: Message["_tag"]
      readonly problem: Implausible
    }
  /** Not yet a member of a cluster; once for each change of what it waits for. */
  | { readonly _tag: "AdmissionWaiting"; readonly detail: string }
  /** By either side, before there is a cluster; once for each reason. */
  | {
      readonly _tag: "IntroductionRefused"
      readonly name: string
      readonly reason: string
      readonly detail: string
    }
  /** Told to stop: no new request is begun, those begun may finish. */
  | { readonly _tag: "Draining" }
  /** In good order. */
  | { readonly _tag: "Stopping" }
  /** For good: nothing is applied or answered any more. */
  | {
      readonly _tag: "Halted"
      readonly error: string
      readonly reason: string
      /** Of the entry it is about. */
      readonly index?: number
      /** Of a bug, and of what a state machine has thrown. */
      readonly stack?: string | undefined
    }

export type NodeEventTag = NodeEvent["_tag"]

export type Severity = "Info" | "Warn" | "Error"

/** One line of the log without its fields. */
export interface Line {
  readonly severity: Severity
  readonly message: string
}

const lines: Record<NodeEventTag, Line> = {
  Opened: { severity: "Info", message: "node opened" },
  KekReadableByGroup: {
    severity: "Info",
    message: "the KEK file can be read by its group, or by whom an access list names"
  },
  CertificateRenewed: { severity: "Info", message: "another certificate is shown from now on" },
  CertificateNotRenewed: {
    severity: "Error",
    message:
      "the files of the certificate have changed and cannot be used; the last one is shown on"
  },
  LeadershipGained: { severity: "Info", message: "became leader" },
  LeadershipLost: { severity: "Warn", message: "ceased to lead" },
  Registered: { severity: "Info", message: "registered as a writer of the raft DEK" },
  CandidacyRenounced: {
    severity: "Error",
    message: "this node does not lead: it cannot register as a writer"
  },
  CandidacyResumed: { severity: "Info", message: "may lead again: another raft DEK is active" },
  PhaseEntered: { severity: "Info", message: "entered an encryption phase" },
  DekRotated: { severity: "Info", message: "another data key is the active one" },
  RewriteEnded: {
    severity: "Info",
    message: "nothing in the state is in clear or under an old key any more"
  },
  DekNotRotated: {
    severity: "Error",
    message:
      "the epochs under the raft key run out, and no other key could be drawn; see to the KEK"
  },
  MembershipChanged: { severity: "Info", message: "the membership has changed" },
  SnapshotSent: { severity: "Info", message: "a member was sent a snapshot" },
  SnapshotNotSent: {
    severity: "Warn",
    message: "a snapshot did not get through to a member; it is sent again"
  },
  Scrubbed: { severity: "Info", message: "log and state were written anew" },
  SnapshotInstalled: { severity: "Info", message: "a snapshot has replaced log and state" },
  SnapshotNotInstalled: {
    severity: "Warn",
    message: "a snapshot that was sent here is not installed; another one will come"
  },
  FoundedSealed: {
    severity: "Info",
    message:
      "this cluster is encrypted: nothing of it can be read without the KEK; keep a copy of the KEK, or make a recovery key: sealog encryption slot add NAME --recovery"
  },
  Removed: {
    severity: "Warn",
    message:
      "this node was removed from the cluster; stop it. To have it back, empty its data directory, start it with --join, then `sealog member add` it"
  },
  CutoverStarted: { severity: "Info", message: "cutover: barrier closed" },
  CutoverDrained: { severity: "Info", message: "cutover: drained" },
  MarkerAppended: { severity: "Info", message: "cutover: marker appended" },
  CutoverEnded: { severity: "Info", message: "cutover: ended, the barrier opens" },
  CutoverRefused: { severity: "Warn", message: "cutover refused" },
  LogSyncSlow: { severity: "Warn", message: "a write to the log was slow; check the disk" },
  RequestSlow: { severity: "Warn", message: "a write request was slow; see its longest phase" },
  ThreadHeld: {
    severity: "Warn",
    message: "the node answered nobody for a while; see whether it gets enough of the processor"
  },
  ClientConnectionsFull: {
    severity: "Warn",
    message: "clients are hung up on: as many are connected as may be"
  },
  LocalSocketMissing: {
    severity: "Warn",
    message: "the socket in the data directory could not be made; use the address for clients"
  },
  Administered: { severity: "Info", message: "a change of the cluster was asked for" },
  ClientKnowsOldKey: {
    severity: "Warn",
    message:
      "a client knows the cluster by a key that was replaced; put the new fingerprint into its file"
  },
  RequestDenied: { severity: "Warn", message: "a request was refused: its caller may not do that" },
  SpaceBelowMark: { severity: "Error", message: "free space is low: writes are refused" },
  SpaceAboveMark: { severity: "Info", message: "free space is enough again" },
  DescriptorsLow: {
    severity: "Error",
    message: "file descriptors run out: connections will be refused; raise the limit of open files"
  },
  DescriptorsEnough: { severity: "Info", message: "there are enough file descriptors again" },
  HandedOverForSpace: {
    severity: "Warn",
    message: "free space is low: another member leads in place of this node"
  },
  PeerAway: { severity: "Warn", message: "a member cannot be reached any more" },
  PeerReached: { severity: "Info", message: "a member can be reached again" },
  PeerRefused: { severity: "Warn", message: "this node and a peer do not talk to each other" },
  MessageImplausible: {
    severity: "Error",
    message: "a message that no correct member can have sent is dropped; see to that member"
  },
  AdmissionWaiting: { severity: "Info", message: "waiting to become a member of a cluster" },
  InvitedNotAdded: { severity: "Warn", message: "a node that was invited cannot be let in yet" },
  IntroductionRefused: {
    severity: "Warn",
    message: "a node that introduced itself is not taken in"
  },
  Draining: { severity: "Info", message: "told to stop: requests that have begun may finish" },
  Stopping: { severity: "Info", message: "node is stopping" },
  Halted: { severity: "Error", message: "node halted" }
}

export const eventTags = Object.keys(lines) as ReadonlyArray<NodeEventTag>

/** What the log says of an event; its fields follow as annotations. */
export function lineOf(event: NodeEvent): Line {
  const line = lines[event._tag]
  if (event._tag === "CutoverEnded" && event.end !== "CutOver") return { ...line, severity: "Warn" }
  if (event._tag === "LeadershipLost" && event.isRequested) return { ...line, severity: "Info" }
  return line
}

/** The fields under the names they have in the log, printable; what is not known is left out. */
export const fieldsOf = ({ _tag, ...fields }: NodeEvent): Readonly<Record<string, unknown>> => ({
  event: _tag,
  ...Object.fromEntries(
    Object.entries(fields).flatMap(([name, value]) =>
      value === undefined ? [] : [[name, PrintableText.within(value)]]
    )
  )
})
