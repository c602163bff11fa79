/**
 * Accepts requests on the leader, batches them into log entries, and returns the results (SPEC §9).
 *
 * A cutover pauses user proposals, but not an administrator's encryption commands. The kind of a proposal
 * depends only on which method you call, never on the request's content. So a user's write cannot bypass the
 * pause.
 */
import * as Context from "effect/Context"
import type * as Effect from "effect/Effect"
import type { DateKeys } from "../../domain/encryption/KeyDates.ts"
import type { ResealOutcome, RewriteCommand } from "../../domain/encryption/RewriteCommand.ts"
import type { SidecarOutcome } from "../../domain/encryption/SidecarState.ts"
import type { LeaseId, Revision, Term } from "../../domain/Ids.ts"
import type { AccessCommand, AccessOutcome } from "../../domain/membership/grants/Access.ts"
import type { LevelOutcome, RaiseLevel } from "../../domain/membership/level/Level.ts"
import type {
  ProposalSuperseded,
  ProposalTimedOut,
  SpaceLow
} from "../../domain/replication/engine/Errors.ts"
import type { RequestOutcome, SessionRefusal } from "../../domain/replication/engine/Outcome.ts"
import type { Weigh } from "../../domain/replication/engine/Weight.ts"
import type { IdleSession } from "../../domain/replication/log/Payload.ts"
import type { PurgeCommand } from "../../domain/replication/log/PurgeCommand.ts"
import type { Request, SessionId, SessionSequence } from "../../domain/replication/log/Request.ts"
import type { Deadline } from "../../domain/store/expiry/DeadlineIndex.ts"
import type { TooManyLeases } from "../../domain/store/lease/Errors.ts"
import type { GrantLease, LeaseTime } from "../../domain/store/lease/LeaseCommand.ts"
import type { SequenceOutOfRange, TooManySessions } from "../../domain/store/session/Errors.ts"
import type { Turn } from "../membership/AdminLock.ts"
import type { ProposeRejection } from "../replication/RaftEngine.ts"

/**
 * The errors of proposing a request. After `ProposalTimedOut` or `NodeStopped` the outcome is unknown. Other
 * errors mean "not applied".
 */
export type ProposeFailure = ProposeRejection | ProposalSuperseded | ProposalTimedOut | SpaceLow

/** The context of an administrative command: the leader's term, and the lock that the caller holds. */
export interface AdminContext {
  /**
   * The term in which the leader prepared the command. If that term has ended, the command fails with
   * `NotLeader`.
   */
  readonly term: Term
  /**
   * Keeps the caller's `AdminLock` locked while the command is pending, even if the caller is
   * interrupted. The command is pending until this node applies it, the term ends, or the command is known
   * not to be in the log.
   */
  readonly keep?: Turn["keep"]
}

/** What the coordinator must know of a request to admit it and to batch it. */
export interface RequestTraits {
  /** The largest possible result. The results of a batch stay within `Limits.batchAnswerBytesMax`. */
  readonly answerBytesMax: number
  /** A delete may go below `freeBytesMin`. */
  readonly isFreeing?: boolean
  /** Needed for a request that is more than one operation. */
  readonly weigh?: Weigh | undefined
}

export class Coordinator extends Context.Service<
  Coordinator,
  {
    /**
     * Proposes one user request to the state machine, and returns its result once it is applied. Requests
     * that arrive while a batch is being appended form the next batch.
     */
    readonly propose: (request: Uint8Array) => Effect.Effect<Uint8Array, ProposeFailure>
    /**
     * Like `propose`, but within a session. The request is applied only once. A repeated call with the same
     * sequence number returns the first result.
     */
    readonly proposeOnce: (
      request: Uint8Array,
      write: SessionSequence
    ) => Effect.Effect<Uint8Array, ProposeFailure | SessionRefusal | SequenceOutOfRange>
    /**
     * Proposes the writes of a frame. Returns the outcomes in order, once all are known or the time-out
     * expires. The caller must first validate the sequence number of each request that has a session.
     */
    readonly proposeAll: <Write extends Request>(
      requests: ReadonlyArray<Write>,
      traitsOf?: (request: Write) => RequestTraits
    ) => Effect.Effect<ReadonlyArray<RequestOutcome | ProposeFailure>>
    /** Opens a session under a random id that the client chose. Safe to repeat. */
    readonly openSession: (
      sessionId: SessionId
    ) => Effect.Effect<void, ProposeFailure | TooManySessions>
    /**
     * Ends these idle sessions, and returns how many were ended. A session that has been used in the meantime
     * stays open.
     */
    readonly expireSessions: (
      sessions: ReadonlyArray<IdleSession>
    ) => Effect.Effect<number, ProposeFailure>
    /** Sets the size in bytes of the history of changes that watchers read. 0 turns the history off. */
    readonly keepHistory: (bytesMax: number) => Effect.Effect<void, ProposeFailure>
    /** Raises the revision, unless it is already higher. Needs level 12. */
    readonly raiseRevision: (atLeast: Revision) => Effect.Effect<void, ProposeFailure>
    /** Deletes each key that still has the given deadline, and returns their number. Needs level 12. */
    readonly expire: (deadlines: ReadonlyArray<Deadline>) => Effect.Effect<number, ProposeFailure>
    /** Grants a lease under a random id. Safe to repeat. */
    readonly grantLease: (
      lease: Omit<GrantLease, "_tag">
    ) => Effect.Effect<void, ProposeFailure | TooManyLeases>
    /**
     * Ends leases and removes their keys. Returns how many of the leases existed. If `term` is set and that
     * term is over, the call fails and ends no lease.
     */
    readonly endLeases: (
      leaseIds: ReadonlyArray<LeaseId>,
      term?: Term,
      weigh?: Weigh
    ) => Effect.Effect<number, ProposeFailure>
    /**
     * Proposes an encryption command in its own entry, even while a cutover blocks user proposals. Returns
     * the outcome once the command is applied.
     */
    readonly administer: (
      body: Uint8Array,
      administering: AdminContext
    ) => Effect.Effect<SidecarOutcome, ProposeFailure>
    /** Like `administer`, for raising the level of the cluster. */
    readonly raiseLevel: (
      command: Omit<RaiseLevel, "_tag">,
      administering: AdminContext
    ) => Effect.Effect<LevelOutcome, ProposeFailure>
    /** Like `administer`, for the entry of a rewrite, which has all rows sealed under the active key. */
    readonly reseal: (
      command: RewriteCommand,
      administering: AdminContext
    ) => Effect.Effect<ResealOutcome, ProposeFailure>
    /**
     * Like `administer`, for a command that records how much time each given lease has left. The next leader
     * uses these times. The command needs cluster level 11.
     */
    readonly recordLeaseTimes: (
      leases: ReadonlyArray<LeaseTime>,
      administering: AdminContext
    ) => Effect.Effect<void, ProposeFailure>
    /** Like `administer`, for a step of a purge. Needs level 12. */
    readonly purge: (
      command: PurgeCommand,
      administering: AdminContext
    ) => Effect.Effect<void, ProposeFailure>
    /** Like `administer`, for a command that records when the data keys were created. Needs level 11. */
    readonly dateKeys: (
      command: Omit<DateKeys, "_tag">,
      administering: AdminContext
    ) => Effect.Effect<void, ProposeFailure>
    /**
     * Like `administer`, for a change of the access rules. With `newHistory`, two entries first turn the
     * history off and on again. No write falls between the three entries.
     */
    readonly changeAccess: (
      command: AccessCommand,
      administering: AdminContext,
      newHistory?: { readonly bytesMax: number }
    ) => Effect.Effect<AccessOutcome, ProposeFailure>
  }
>()("sealog/Coordinator") {}
