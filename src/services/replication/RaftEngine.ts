/**
 * Runs Raft on this node. The engine's loop persists entries, sends messages, applies committed entries and
 * answers callers (SPEC §10, §11, §13).
 *
 * No result is returned before its entry is durable and applied. If an entry cannot be applied, the engine
 * halts instead of skipping it.
 * Proof: `test/layers/replication/engine/RaftEngine.test.ts`, `test/simulation/`.
 */
import * as Context from "effect/Context"
import type * as Effect from "effect/Effect"
import type { CutoverInFlight } from "../../domain/encryption/Errors.ts"
import type { WriterIdentity } from "../../domain/encryption/WriterIdentity.ts"
import type { LogIndex, MemberId, Term } from "../../domain/Ids.ts"
import type { RenouncedReason } from "../../domain/replication/engine/Candidacy.ts"
import type { Disk } from "../../domain/replication/engine/DiskWait.ts"
import type {
  LeaderNotReady,
  MembershipChangeRefused,
  MembershipOutcomeUnknown,
  NodeStopped,
  NotLeader,
  TooManyProposals,
  TransferFailed
} from "../../domain/replication/engine/Errors.ts"
import type { Halt } from "../../domain/replication/engine/Halt.ts"
import type { RegistrationOutcome } from "../../domain/replication/engine/Outcome.ts"
import type { ProposalEvent } from "../../domain/replication/engine/PendingProposals.ts"
import type { Timeline } from "../../domain/replication/engine/Timeline.ts"
import type { Membership } from "../../domain/replication/raft/Membership.ts"
import type { MembershipChange } from "../../domain/replication/raft/MembershipChange.ts"
import type { Position } from "../../domain/replication/raft/Position.ts"
import type { Status } from "../../domain/replication/raft/Status.ts"
import type { EngineFailure } from "./EngineFailure.ts"

export interface ProposedEntry {
  /** The encoded payload of the log entry (SPEC §7). The engine encrypts it if `toBeSealed` is set. */
  readonly body: Uint8Array
  readonly onEvent: (event: ProposalEvent) => void
  /** The engine notes here the times at which the entry was written and committed. */
  readonly timeline?: Timeline
}

export interface Proposal extends ProposedEntry {
  /** The term in which the proposal was accepted. The engine refuses the proposal in any other term. */
  readonly term: Term
  readonly toBeSealed: boolean
  /**
   * Further entries, which get the next indexes in this order and share the sync. The engine appends all
   * entries of a proposal, or none. A cutover marker must be proposed alone.
   */
  readonly following?: ReadonlyArray<ProposedEntry> | undefined
  /**
   * Runs when the engine takes the proposal from its inbox, where a stalled disk can have kept it for long.
   * Returns the entries to append instead, or `undefined` to append these. Without entries, the proposal
   * fails with `NotLeader`.
   */
  readonly onTurn?: (() => ReadonlyArray<ProposedEntry> | undefined) | undefined
}

/** Whether the engine accepts proposals, and in which term (SPEC §13). */
export type Intake =
  | { readonly _tag: "Open"; readonly term: Term }
  | { readonly _tag: "Shut"; readonly reason: NotLeader | LeaderNotReady | NodeStopped }

/**
 * Why a node did not accept a proposal. After `NodeStopped` the outcome is unknown. After any other error,
 * the proposal is never applied.
 */
export type ProposeRejection =
  | NotLeader
  | LeaderNotReady
  | CutoverInFlight
  | TooManyProposals
  | NodeStopped

/** A membership change that has taken effect. */
export interface MembershipApplied {
  readonly index: LogIndex
  readonly configuration: Membership
}

/** After `MembershipOutcomeUnknown` or `NodeStopped` the outcome is unknown. Other errors mean no change. */
export type ChangeMembershipFailure =
  | NotLeader
  | LeaderNotReady
  | MembershipChangeRefused
  | MembershipOutcomeUnknown
  | NodeStopped
  | TooManyProposals

export type RegisterWriterFailure = NotLeader | LeaderNotReady | NodeStopped | TooManyProposals

export type TransferFailure = NotLeader | TransferFailed | NodeStopped | TooManyProposals

/** Why a node cannot serve a linearizable read at the moment. */
export type ReadRejection = NotLeader | LeaderNotReady | TooManyProposals | NodeStopped

export class RaftEngine extends Context.Service<
  RaftEngine,
  {
    readonly intake: () => Intake
    /**
     * Appends one proposal, and returns its first position when all its entries are durable in this node's
     * log. If the call fails, no `onEvent` gets a final event. If the error is `NodeStopped`, the proposal
     * may still be in the log, because a failed write may have reached the disk. After any other error, the
     * proposal is not in the log.
     */
    readonly propose: (proposal: Proposal) => Effect.Effect<Position, ProposeRejection>
    /**
     * Returns once this node has applied everything that was committed before the call (read index).
     * A follower asks its leader. If no answer comes in time, the call fails with `NotLeader`. You can retry.
     */
    readonly readIndex: Effect.Effect<LogIndex, ReadRejection>
    /**
     * Appends a membership change, and returns when this node has applied the change. The change can be
     * refused when it is appended, or later when it is applied. In both cases the call fails with
     * `MembershipChangeRefused`, and nothing has changed. The call has no time-out. If the caller stops
     * waiting, the change may still be applied. If `term` is set, the change is made only in that term.
     */
    readonly changeMembership: (
      change: MembershipChange,
      term?: Term
    ) => Effect.Effect<MembershipApplied, ChangeMembershipFailure>
    /**
     * Assigns a writer id to another node (SPEC §6). The new writer starts with 0 as its local epoch, the
     * counter that reveals a restored disk. The writer must still register its real epoch before it can
     * encrypt log entries.
     *
     * The call needs an existing raft DEK, and fails if `term` has ended. A retry is safe, because a writer
     * never gets a second id.
     */
    readonly registerWriter: (
      writer: WriterIdentity,
      term: Term
    ) => Effect.Effect<RegistrationOutcome, RegisterWriterFailure>
    /**
     * Transfers the leadership to a voter, and returns when that voter is known to lead. During the transfer,
     * proposals fail with `NotLeader`, and the error's `leader` field is empty. If a proposer retries after
     * that error, it notices the transfer only as a delay.
     */
    readonly transferLeadership: (to: MemberId) => Effect.Effect<void, TransferFailure>
    /**
     * Runs `work` between two iterations of the engine's loop. Nothing is appended, persisted or applied
     * meanwhile, so keep `work` short. If `work` fails, the node stops. The call is uninterruptible.
     * `waitsFor` says what to blame if `work` takes long. The default is the disk of the state.
     */
    readonly betweenRounds: <A>(
      work: Effect.Effect<A, EngineFailure>,
      waitsFor?: Disk | "database"
    ) => Effect.Effect<A, NodeStopped>
    /** Waits until this leader's registration is applied. The leader may then encrypt log entries. */
    readonly sealingReady: Effect.Effect<void, NotLeader | NodeStopped | TooManyProposals>
    /** Whether this leader's log holds a membership change that is not applied here yet. */
    readonly isMembershipPending: () => boolean
    /**
     * Returns a function that says whether a member has answered a heartbeat that this leader sent after the
     * call. Only the heartbeats of a `readIndex` count, and a sole voter sends none.
     */
    readonly answersFromNow: () => (id: MemberId) => boolean
    /** Whether this node has applied the cutover marker, or has an unapplied marker in its log (SPEC §10). */
    readonly markerCounts: () => boolean
    /** Returns this node's Raft status. A stopped engine reports itself as a follower without a leader. */
    readonly status: () => Status
    /** Calls `listener` after each change of leadership. Returns the unsubscribe function. */
    readonly watchLeadership: (listener: () => void) => () => void
    /**
     * Waits until an entry above this index is applied. If the engine has stopped, waits forever. With
     * `only`, the wait outlasts the entries that change neither the members nor the sidecar.
     */
    readonly appliedBeyond: (index: LogIndex, only?: "membersOrSidecar") => Effect.Effect<void>
    /** Whether this node was a member of the cluster and no longer is. */
    readonly isRemoved: () => boolean
    /**
     * How long this node has been without a leader, accurate to one tick. The result is 0 while this node
     * knows the leader.
     */
    readonly leaderlessMillis: () => number
    /**
     * The disk for which this member waits while the others go on without it (SPEC §9). Until that disk
     * answers, `intake` and `status` name the leader that the member has overheard.
     */
    readonly hungDisk: () => Disk | undefined
    /** Waits until there is a `hungDisk`. */
    readonly leftBehind: Effect.Effect<Disk>
    /** Why this node refuses to become the leader (SPEC §6), or `undefined` if it may become the leader. */
    readonly candidacyRenounced: () => RenouncedReason | undefined
    /** True if this node has lost entries that it had acknowledged. It then ignores its peers (SPEC §26). */
    readonly isRolledBack: () => boolean
    /**
     * Waits until this node has replayed its log after a start. In a cluster with several voters, the replay
     * ends at the commit index that is stored on disk. A sole voter that may become the leader replays its
     * whole log. The wait also ends if the engine stops.
     */
    readonly replayed: Effect.Effect<void>
    /**
     * Returns why the engine halted, or `undefined` if it has not. The reason is available before the halt
     * makes any other call fail.
     */
    readonly halted: () => Halt | undefined
    /** Never succeeds; fails when the engine halts. */
    readonly stopped: Effect.Effect<never, EngineFailure>
  }
>()("sealog/RaftEngine") {}
