/**
 * A table of what each failure means: whether the write may have been applied, and whether a retry can help.
 * Nodes, clients and test harnesses all use this table to decide when to retry (SPEC §7, §9).
 *
 * Every API failure needs a row here, or the code does not compile. A row may say `write: "none"` only if the
 * write was certainly not applied.
 * Proof: `test/layers/server/rpc/FailureMeaning.test.ts`.
 */

import type * as Rpc from "effect/rpc/Rpc"
import type * as RpcGroup from "effect/rpc/RpcGroup"
import * as Compatibility from "../../Compatibility.ts"
import { LeaderLost, LeaderNotReady, NotLeader } from "../../replication/engine/Errors.ts"
import type { Compacted } from "../../store/watch/Errors.ts"
import * as ApiErrors from "./Errors.ts"
import type { SealogApi } from "./SealogApi.ts"

/** The failures that a node returns, and those that a client detects itself. */
export type Tag =
  | Rpc.Error<RpcGroup.Rpcs<typeof SealogApi>>["_tag"]
  | Compacted["_tag"]
  | ApiErrors.ConnectionLost["_tag"]
  | ApiErrors.EndpointUnknown["_tag"]
  | ApiErrors.EndpointUnreachable["_tag"]
  | ApiErrors.RequestDied["_tag"]
  | ApiErrors.WriteOutcomeUnknown["_tag"]

export interface Meaning {
  /**
   * What happened to the write:
   * - `none`: it was not applied, and never will be.
   * - `open`: it may have been applied, or may still be.
   * - `earlier`: this attempt did nothing, but an earlier attempt of the same write may have been applied.
   */
  readonly write: "none" | "open" | "earlier"
  /**
   * The temporary condition that caused the failure: a cutover, an election, the deletion of an expired key,
   * an overload, or an unresponsive node. In the last case, a retry on another node may succeed at once. The
   * field is absent if a retry does not help.
   */
  readonly passes?: "cutover" | "election" | "expiry" | "load" | "node"
}

/** A retry does not help until the request, the cluster or its environment is fixed. */
const refused = { write: "none" } as const

/**
 * The meaning of each failure. `as const` lets the module `Failure` compute types from this table, such as
 * the set of tags that may be retried.
 */
export const meanings = {
  // Routing and leadership.
  EndpointUnknown: refused,
  EndpointUnreachable: { write: "none", passes: "node" },
  ConnectionLost: { write: "open", passes: "node" },
  NodeStopped: { write: "open", passes: "node" },
  ProposalTimedOut: { write: "open", passes: "node" },
  RequestDied: { write: "open" },
  WriteOutcomeUnknown: { write: "open" },
  NotLeader: { write: "none", passes: "election" },
  LeaderNotReady: { write: "none", passes: "election" },
  LeaderLost: { write: "open", passes: "election" },
  ProposalSuperseded: { write: "none", passes: "election" },
  TooManyProposals: { write: "none", passes: "load" },
  SpaceLow: refused,

  // Keys, values and transactions.
  KeyEmpty: refused,
  KeyRepeated: refused,
  KeyTooLarge: refused,
  RangeLimitOutOfRange: refused,
  RequestTooLarge: refused,
  RevisionOutOfRange: refused,
  TooManyOperations: refused,
  TxnReadTooLarge: refused,
  ValueCorrupted: refused,
  ValueTooLarge: refused,

  // Sessions.
  SequenceForgotten: { write: "earlier" },
  SequenceOutOfRange: refused,
  SessionUnknown: { write: "earlier" },
  TooManySessions: refused,

  // Watches and leases.
  Compacted: refused,
  HistoryBytesOutOfRange: refused,
  LeaseFull: refused,
  LeaseTimeOutOfRange: refused,
  LeaseUnknown: refused,
  TooManyLeases: refused,
  UpgradeUnfinished: refused,

  // Encryption.
  CapabilityCheckFailed: refused,
  CutoverInFlight: { write: "none", passes: "cutover" },
  CutoverOutcomeUnknown: { write: "open", passes: "cutover" },
  DekNeeded: refused,
  DekUnknown: refused,
  DrainTimedOut: refused,
  EncryptionNotBootstrapped: refused,
  KekUnavailable: refused,
  RaftDekChanged: refused,
  /**
   * To retry safely, set `replaces` in the `RotateDek` request to the id of the old data key. Otherwise the
   * retry could cause a second rotation.
   */
  RotationOutcomeUnknown: { write: "open" },
  SlotNeeded: refused,
  SlotRefused: refused,
  StorageEnvelopeNotEnabled: refused,
  TooManyDeks: refused,

  // Scrubbing. Repeating a scrub is always safe, so no failure here needs `write: "open"` (outcome unknown).
  ScrubHeldUp: refused,
  ScrubNotDone: refused,
  ScrubSpaceLow: refused,
  ScrubTooEarly: refused,

  // Callers.
  AccessDenied: refused,
  AccessRefused: refused,

  // Members.
  InvitationRefused: refused,
  LastVoter: refused,
  /** The transfer may still complete after its time-out. */
  LeadershipTransferFailed: { write: "open" },
  LearnerLagging: refused,
  MemberAddressTaken: refused,
  MemberNameTaken: refused,
  MemberUnknown: refused,
  NewcomerUnknown: refused,
  MembershipChangeInProgress: refused,
  MembershipOutcomeUnknown: { write: "open" },
  NodeAtAnotherAddress: refused,
  NodeNotIntroduced: refused,
  NotALearner: refused,
  NotAVoter: refused,
  PeerNotEncryptionCapable: refused,
  PeerNotRegistered: refused,
  QuorumWouldBeLost: refused
} as const satisfies Readonly<Record<Tag, Meaning>>

/** For an unknown tag, such as a tag from a newer release, assume that the write may have been applied. */
const unknown: Meaning = { write: "open" }

export function of(failure: { readonly _tag: string }): Meaning {
  if (failure instanceof LeaderNotReady && failure.isUnderWay === true)
    return { write: "none", passes: "expiry" }
  // A member that has forwarded the write reports this final answer as a lost leader.
  if (failure instanceof LeaderLost && failure.cause === ApiErrors.sequenceReused) return unknown
  // A member with another clock may not take the key for overdue.
  if (needsClocks(failure)) return { write: "none", passes: "node" }
  return Object.hasOwn(meanings, failure._tag) ? meanings[failure._tag as Tag] : unknown
}

/** Whether the call was refused for an overdue key or for the clocks, which does not concern other calls. */
export const isOfExpiry = (failure: unknown): boolean =>
  failure instanceof LeaderNotReady && failure.expiry !== undefined

/** Whether the node was too slow for the call, and has not proposed it. */
export const isLate = (failure: unknown): boolean =>
  failure instanceof NotLeader && failure.isLate === true

/** Whether the node refuses the call until an operator corrects the clocks. */
export const needsClocks = (failure: unknown): boolean =>
  failure instanceof LeaderNotReady && failure.clocks !== undefined

/**
 * Whether the program has closed the client, so that no retry through that client can succeed. The errors
 * that a client's services make of a transport failure quote its cause.
 */
export const isOfClosedClient = (failure: unknown): boolean =>
  failure instanceof Error && failure.message.includes(ApiErrors.closedClient)

/** Whether every node that the client has tried is too old, so that only an upgrade helps. */
export const needsUpgrade = (failure: unknown): boolean =>
  failure instanceof ApiErrors.EndpointUnreachable && failure.cause === Compatibility.tooOld

/** Returns true if the failure is temporary, so that a retry may succeed. */
export const isTemporary = (failure: { readonly _tag: string }): boolean =>
  of(failure).passes !== undefined

/** Returns true if this attempt may have applied the write. */
export const isOutcomeUnknown = (failure: { readonly _tag: string }): boolean =>
  of(failure).write === "open"
