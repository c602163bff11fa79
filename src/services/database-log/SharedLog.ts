/**
 * A log stored in a database, which outlives the processes that use it (SPEC §25).
 *
 * One process leads the log in each term, and appends at exactly the next index. The previous leader is
 * fenced from then on, and finds out on its next write. Every layer guarantees:
 *
 * - Each index has one entry, and there are no gaps.
 * - A fenced leader cannot add an entry.
 * - A reader never continues after an entry that the database has lost.
 *
 * Proof: `test/contracts/SharedLog.ts`, against every layer.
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

/** Identifies a leader: one opening of the log, in one term. */
export interface Lead {
  /**
   * Chosen by `nextTerm`, so that term and index identify an entry. This must hold even if the database has
   * lost entries along with the record of their leader.
   */
  readonly term: Term
  /** A random name for each opening, which distinguishes two openings that chose the same term. */
  readonly leader: string
}

/** The current extent and leader of the log in the database. */
export interface Head {
  /** The newest lead. Before the first lead, its term is 0 and its name is empty. */
  readonly lead: Lead
  /** The last entry, even if it has been trimmed. A new log has term 0 and index 0. */
  readonly last: Position
  /** Entries up to and including this position have been removed. */
  readonly trimmed: Position
}

/**
 * One atomic commit, applied at most once. A caller that gets no response must retry the identical append,
 * and send no other append until it gets one.
 */
export interface Append {
  readonly lead: Lead
  /**
   * The sequence number of the append within its lead, from 1. Without it, a retried append that has only
   * records could not be distinguished from a new one.
   */
  readonly commit: number
  /** The last entry of the log before this append. */
  readonly after: Position
  /**
   * Contiguous entries with terms up to the lead's term. If empty, only the records are written. Entries and
   * records together must not exceed `sharedCommitBytesMax`.
   */
  readonly entries: ReadonlyArray<Entry>
  /** Small records of the leader, by name. Each replaces the previous record of that name. */
  readonly records: ReadonlyMap<string, Uint8Array>
}

export interface Page {
  readonly head: Head
  /** The next entries, up to the size limit. Contains at least one entry if there is any. */
  readonly entries: ReadonlyArray<Entry>
}

/** The state after the entry `at`. The log treats the bytes as opaque. */
export interface Snapshot<E> {
  readonly at: Position
  readonly bytes: Stream.Stream<Uint8Array, E>
}

/** The name of the record that marks an unfinished move. The record is empty once the move is complete. */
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
     * Takes over the log in a term above that of every earlier leader and entry. Repeating the same lead is
     * harmless. Fails with `SharedLogFenced` if another process has taken this term or a later one.
     */
    readonly lead: (lead: Lead) => Effect.Effect<Head, SharedLogFenced | SharedLogUnavailable>
    /**
     * Starts a move: empties the log, makes it begin after `after`, and marks it as {@link moving}. Fails
     * with `SharedLogInUse` if the log has entries that do not come from an unfinished move.
     */
    readonly begin: (
      lead: Lead,
      after: Position
    ) => Effect.Effect<
      void,
      SharedLogFenced | SharedLogInUse | SharedLogRolledBack | SharedLogUnavailable
    >
    /**
     * Checks that `lead` still leads and that the database still has the entry `seen`. The check is made
     * after the call begins, and an old primary cannot pass it once its standby has taken over.
     */
    readonly confirm: (
      lead: Lead,
      seen: Position
    ) => Effect.Effect<void, SharedLogFenced | SharedLogRolledBack | SharedLogUnavailable>
    /** The latest record of each name. */
    readonly records: Effect.Effect<ReadonlyMap<string, Uint8Array>, SharedLogUnavailable>
    /**
     * The append is as durable as the database when this returns. After `SharedLogFenced`, an earlier
     * unanswered attempt may still have committed. `SharedLogRolledBack` means that the database has lost a
     * write that it acknowledged to this leader, regardless of which process leads now.
     */
    readonly append: (
      append: Append
    ) => Effect.Effect<void, SharedLogFenced | SharedLogRolledBack | SharedLogUnavailable>
    /** Reads the entries after `after`, which the reader has seen. Fails if that entry was lost. */
    readonly read: (options: {
      readonly after: Position
      readonly bytesMax: number
    }) => Effect.Effect<Page, SharedLogTrimmed | SharedLogRolledBack | SharedLogUnavailable>
    /** Like `read`, but endless: waits for new entries, and waits through database outages. */
    readonly follow: (
      after: Position
    ) => Stream.Stream<ReadonlyArray<Entry>, SharedLogTrimmed | SharedLogRolledBack>
    /**
     * Saves a snapshot, which replaces the previous one once it is complete. A snapshot that is not newer
     * than the previous one is ignored. Saves run one at a time.
     */
    readonly saveSnapshot: <E>(
      lead: Lead,
      snapshot: Snapshot<E>
    ) => Effect.Effect<void, E | SharedLogFenced | SharedLogRolledBack | SharedLogUnavailable>
    /** The newest complete snapshot. Its stream fails with `SharedLogTrimmed` if it is replaced meanwhile. */
    readonly snapshot: Effect.Effect<
      Snapshot<SharedLogTrimmed | SharedLogUnavailable> | undefined,
      SharedLogUnavailable
    >
    /**
     * Removes the entries up to and including `through`, in small commits, but never beyond the newest
     * snapshot. The term of the last removed entry is kept.
     */
    readonly trim: (
      lead: Lead,
      through: LogIndex
    ) => Effect.Effect<void, SharedLogFenced | SharedLogRolledBack | SharedLogUnavailable>
  }
>()("sealog/SharedLog") {}
