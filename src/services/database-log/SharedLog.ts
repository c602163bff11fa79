/**
 * One log that a database keeps, for processes that come and go (SPEC §25).
 *
 * One of them leads it in a term, and appends at exactly the next index; whoever led before is fenced from
 * then on, and learns it with whatever it writes next. What must never happen: two entries at one index; a
 * gap; an entry that counts although its leader was fenced; a reader that goes on after an entry that the
 * database has lost. Proof: `test/contracts/SharedLog.ts`, against every layer.
 */
import * as Context from "effect/Context"
import type * as Effect from "effect/Effect"
import type * as Stream from "effect/Stream"
import type {
  SharedLogFenced,
  SharedLogInUse,
  SharedLogRolledBack,
  SharedLogTrimmed,
  SharedLogUnavailable
} from "../../domain/database-log/Errors.ts"
import type { LogIndex, Term } from "../../domain/Ids.ts"
import type { Entry } from "../../domain/raft/Entry.ts"
import type { Position } from "../../domain/raft/Position.ts"

/** Who leads: one opening of the log, in one term. */
export interface Lead {
  /**
   * Of `nextTerm`: an entry is told from another by its term and index alone, also from one that the database
   * has lost, together with whoever led then.
   */
  readonly term: Term
  /** Drawn anew for each opening, so that two that were given one term are told apart. */
  readonly leader: string
}

/** What the database has of the log. */
export interface Head {
  /** The newest one; term 0 and no name before the first. */
  readonly lead: Lead
  /** The last entry: the last one that was trimmed, if none is left; term and index 0 of a new log. */
  readonly last: Position
  /** Up to here there are no entries any more. */
  readonly trimmed: Position
}

/**
 * One commit, all or nothing, and once: whoever was not answered repeats it as it was, and nothing else
 * before that is answered.
 */
export interface Append {
  readonly lead: Lead
  /**
   * 1 for the first append of this lead, and one more for each after it. Records leave no other trace by
   * which a repeat could be told from what is new.
   */
  readonly commit: number
  /** The last entry by now. */
  readonly after: Position
  /**
   * Contiguous, of terms up to that of the lead. May be empty: then only the records are written. With the
   * records they have `sharedCommitBytesMax` at most.
   */
  readonly entries: ReadonlyArray<Entry>
  /** Small records of whoever leads, by name; each takes the place of the one before. */
  readonly records: ReadonlyMap<string, Uint8Array>
}

export interface Page {
  readonly head: Head
  /** What follows, as far as it fits; at least one entry if there is any. */
  readonly entries: ReadonlyArray<Entry>
}

/** A state as it is after one entry, in whatever form its reader knows. */
export interface Snapshot<E> {
  readonly at: Position
  readonly bytes: Stream.Stream<Uint8Array, E>
}

/** The record that a log has while it is moved here; without bytes once it is whole. */
export const moving = "moving"

/** How often a node checks that it still leads an idle log. */
export const idleMillis = 10_000

export class SharedLog extends Context.Service<
  SharedLog,
  {
    readonly head: Effect.Effect<Head, SharedLogUnavailable>
    /**
     * Waits up to {@link idleMillis} for the next periodic read of the head, which logs may share. An old
     * primary answers it too, so it never confirms a lead. Without it, an idle node calls `confirm` instead.
     */
    readonly nextHead?: Effect.Effect<Head, SharedLogUnavailable> | undefined
    /** How long a node retries `SharedLogUnavailable` before it stops. Default: five minutes. */
    readonly patienceMillis?: number | undefined
    /**
     * Leads from now on, in a term above that of every leader and entry before; repeated by the same one, it
     * is the same lead. `SharedLogFenced`: another one was first with that term, or a later one.
     */
    readonly lead: (lead: Lead) => Effect.Effect<Head, SharedLogFenced | SharedLogUnavailable>
    /**
     * Lets the log begin after that position, for one that is moved here: it is empty then, and marked as
     * {@link moving}. `SharedLogInUse`: it has entries, and not of a move that has not ended.
     */
    readonly begin: (
      lead: Lead,
      after: Position
    ) => Effect.Effect<
      void,
      SharedLogFenced | SharedLogInUse | SharedLogRolledBack | SharedLogUnavailable
    >
    /**
     * Returns when the database has said, after it was asked, that this one leads and that it has that entry:
     * in a way that an old primary, whose standby has taken over, cannot say any more.
     */
    readonly confirm: (
      lead: Lead,
      seen: Position
    ) => Effect.Effect<void, SharedLogFenced | SharedLogRolledBack | SharedLogUnavailable>
    /** What the leaders have written under their names. */
    readonly records: Effect.Effect<ReadonlyMap<string, Uint8Array>, SharedLogUnavailable>
    /**
     * Durable when it returns, by whatever durability the database has. `SharedLogFenced`: an append that was
     * not answered before may count nevertheless. `SharedLogRolledBack`: what the leader was answered before
     * is not there any more, whoever leads now.
     */
    readonly append: (
      append: Append
    ) => Effect.Effect<void, SharedLogFenced | SharedLogRolledBack | SharedLogUnavailable>
    /** What follows `after`, which the reader has seen: the database must have it, or have trimmed it. */
    readonly read: (options: {
      readonly after: Position
      readonly bytesMax: number
    }) => Effect.Effect<Page, SharedLogTrimmed | SharedLogRolledBack | SharedLogUnavailable>
    /** The same, without an end: waits for what comes, and for a database that does not answer. */
    readonly follow: (
      after: Position
    ) => Stream.Stream<ReadonlyArray<Entry>, SharedLogTrimmed | SharedLogRolledBack>
    /**
     * Keeps a snapshot in the place of the one before, once all of it is there; one that is not later than
     * that changes nothing. One at a time.
     */
    readonly saveSnapshot: <E>(
      lead: Lead,
      snapshot: Snapshot<E>
    ) => Effect.Effect<void, E | SharedLogFenced | SharedLogRolledBack | SharedLogUnavailable>
    /** The newest whole one; its bytes fail with `SharedLogTrimmed` if another takes its place meanwhile. */
    readonly snapshot: Effect.Effect<
      Snapshot<SharedLogTrimmed | SharedLogUnavailable> | undefined,
      SharedLogUnavailable
    >
    /**
     * Forgets the entries up to and including `through`, of which the last one's term stays known; never one
     * that the newest snapshot has not. In small commits.
     */
    readonly trim: (
      lead: Lead,
      through: LogIndex
    ) => Effect.Effect<void, SharedLogFenced | SharedLogRolledBack | SharedLogUnavailable>
  }
>()("sealog/SharedLog") {}
