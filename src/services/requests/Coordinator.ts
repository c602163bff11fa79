/**
 * Intake and group commit: from one caller's request to one entry of the log, and back (SPEC §9).
 *
 * The source of a proposal is fixed by the method called, never taken from the wire.
 */
import * as Context from "effect/Context"
import type * as Effect from "effect/Effect"
import type { DateKeys } from "../../domain/encryption/KeyDates.ts"
import type { ResealCommand, ResealOutcome } from "../../domain/encryption/ResealCommand.ts"
import type { SidecarOutcome } from "../../domain/encryption/SidecarState.ts"
import type { ProposalSuperseded, ProposalTimedOut, SpaceLow } from "../../domain/engine/Errors.ts"
import type { RequestOutcome, SessionRefusal } from "../../domain/engine/Outcome.ts"
import type { AccessCommand, AccessOutcome } from "../../domain/grants/Access.ts"
import type { LeaseId, Term } from "../../domain/Ids.ts"
import type { TooManyLeases } from "../../domain/lease/Errors.ts"
import type { GrantLease, LeaseTime } from "../../domain/lease/LeaseCommand.ts"
import type { LevelOutcome, RaiseLevel } from "../../domain/level/Level.ts"
import type { IdleSession } from "../../domain/log/Payload.ts"
import type { Request, SessionId, SessionSequence } from "../../domain/log/Request.ts"
import type { SequenceOutOfRange, TooManySessions } from "../../domain/session/Errors.ts"
import type { Turn } from "../administration/AdministrationTurn.ts"
import type { ProposeRejection } from "../engine/RaftEngine.ts"

/** Of these only `ProposalTimedOut` and `NodeStopped` leave open whether the proposal is applied. */
export type ProposeFailure = ProposeRejection | ProposalSuperseded | ProposalTimedOut | SpaceLow

/** In which term a command of the administration is proposed, and in whose turn. */
export interface Administering {
  /** The one it was decided in; in any other it is refused with `NotLeader`. */
  readonly term: Term
  /**
   * A turn, kept whatever becomes of the caller until the command is applied here, or this node has left
   * that term, or it is certain that the command is not in the log.
   */
  readonly keep?: Turn["keep"]
}

export class Coordinator extends Context.Service<
  Coordinator,
  {
    /**
     * Proposes one state-machine request of a user; returns its result once it is applied. Requests
     * that arrive while a batch is being appended form the next batch. `answerBytesMax`: what the
     * answer may have, if that is more than a few bytes; a batch is closed before it passes
     * `Limits.batchAnswerBytesMax`.
     */
    readonly propose: (
      request: Uint8Array,
      answerBytesMax?: number
    ) => Effect.Effect<Uint8Array, ProposeFailure>
    /**
     * Like `propose`, as a write of a session: proposed again under the same sequence, whatever
     * became of it before, it is applied once and its first result is returned.
     */
    readonly proposeOnce: (
      request: Uint8Array,
      write: SessionSequence,
      answerBytesMax?: number
    ) => Effect.Effect<Uint8Array, ProposeFailure | SessionRefusal | SequenceOutOfRange>
    /**
     * Proposes many requests in one go, whose answers are small; returns what became of each, in their
     * order, once that is known of all or their time is over. The caller has looked at their sequences.
     */
    readonly proposeAll: (
      requests: ReadonlyArray<Request>
    ) => Effect.Effect<ReadonlyArray<RequestOutcome | ProposeFailure>>
    /** Opens a session under an id the client has drawn; repeating it does no harm. */
    readonly openSession: (
      sessionId: SessionId
    ) => Effect.Effect<void, ProposeFailure | TooManySessions>
    /** Ends sessions, except those that were used since; returns how many were ended. */
    readonly expireSessions: (
      sessions: ReadonlyArray<IdleSession>
    ) => Effect.Effect<number, ProposeFailure>
    /** Has changes kept for those who watch. */
    readonly keepHistory: (bytesMax: number) => Effect.Effect<void, ProposeFailure>
    /** Grants a lease under an id that was drawn; repeating it does no harm. */
    readonly grantLease: (
      lease: Omit<GrantLease, "_tag">
    ) => Effect.Effect<void, ProposeFailure | TooManyLeases>
    /**
     * Ends leases, and removes their keys; returns how many there were. With a term: in that one, or not at
     * all.
     */
    readonly endLeases: (
      leaseIds: ReadonlyArray<LeaseId>,
      term?: Term
    ) => Effect.Effect<number, ProposeFailure>
    /**
     * Proposes a command of the encryption administration, in an entry of its own; passes a closed
     * barrier. Returns what applying it did.
     */
    readonly administer: (
      body: Uint8Array,
      administering: Administering
    ) => Effect.Effect<SidecarOutcome, ProposeFailure>
    /** The same, of the level of the cluster. */
    readonly raiseLevel: (
      command: Omit<RaiseLevel, "_tag">,
      administering: Administering
    ) => Effect.Effect<LevelOutcome, ProposeFailure>
    /** The same, of sealing the state anew. */
    readonly reseal: (
      command: ResealCommand,
      administering: Administering
    ) => Effect.Effect<ResealOutcome, ProposeFailure>
    /** The same, of what the next leader gives these leases. Only from level 11 on. */
    readonly recordLeaseTimes: (
      leases: ReadonlyArray<LeaseTime>,
      administering: Administering
    ) => Effect.Effect<void, ProposeFailure>
    /** The same, of when keys were created. Only from level 11 on. */
    readonly dateKeys: (
      command: Omit<DateKeys, "_tag">,
      administering: Administering
    ) => Effect.Effect<void, ProposeFailure>
    /** The same, of who may use the cluster. */
    readonly changeAccess: (
      command: AccessCommand,
      administering: Administering
    ) => Effect.Effect<AccessOutcome, ProposeFailure>
  }
>()("sealog/Coordinator") {}
