/**
 * A log stored in a database, which outlives the processes that use it (SPEC §25).
 *
 * In each term, the log has one leader: the only process that may append. Each append starts at exactly the
 * next index.
 * Proof: `test/contracts/SharedLog.ts`, against every layer.
 */
import * as Context from "effect/Context"
import type * as Effect from "effect/Effect"
import type * as Stream from "effect/Stream"
import type { LogIndex, Term } from "../../domain/Ids.ts"
import type {
  SharedLogFenced,
  SharedLogInUse,
  SharedLogRolledBack,
  SharedLogTrimmed,
  SharedLogUnavailable
} from "../../domain/replication/postgres/Errors.ts"
import type { Entry } from "../../domain/replication/raft/Entry.ts"
import type { Position } from "../../domain/replication/raft/Position.ts"

/** Identifies a leader of the log by its term, and by a random name that the leader chose. */
export interface Lead {
  /**
   * The leader's term. If the database loses its latest writes, it can forget the latest term. A new leader
   * must not reuse that term, or two different entries could get the same term and index. To make reuse
   * unlikely, `nextTerm` raises the term by a random amount.
   */
  readonly term: Term
  /**
   * A random name, chosen each time the log is opened. It distinguishes two leaders that chose the same term.
   */
  readonly leader: string
}

/** The leader of the log in the database, and the positions at which the log begins and ends. */
export interface Head {
  /** The newest leader. If the log has never had a leader, the term is 0 and the name is empty. */
  readonly lead: Lead
  /** The position of the last entry, even if that entry was trimmed. In a new log, term and index are 0. */
  readonly last: Position
  /** Entries up to and including this position have been removed. */
  readonly trimmed: Position
}

/**
 * One write to the log, which the database commits atomically and at most once. If there is no response, the
 * caller must repeat the identical append until it is answered. Only then may the caller send the next
 * append.
 */
export interface Append {
  /** The leader that appends. The append fails if another process has taken over the log. */
  readonly lead: Lead
  /**
   * The sequence number of the append, starting at 1 for each leader. The database uses this number to
   * recognize a repeated append, even if the append has no entries.
   */
  readonly commit: number
  /** The last entry of the log before this append. */
  readonly after: Position
  /**
   * Contiguous entries, whose terms must not exceed `lead.term`. The list may be empty if the append writes
   * only `records`. The total size of `entries` and `records` must not exceed `sharedCommitBytesMax`.
   */
  readonly entries: ReadonlyArray<Entry>
  /** Small named records to store. Each replaces any stored record with the same name. */
  readonly records: ReadonlyMap<string, Uint8Array>
}

/** The result of one read of the log. */
export interface Page {
  /** The leader and the extent of the log at the time of the read. */
  readonly head: Head
  /** The next entries, up to the size limit. Empty only if there are no more entries. */
  readonly entries: ReadonlyArray<Entry>
}

/** A `Page` without the entries' data. */
export interface Outline {
  /** The leader and the extent of the log at the time of the read. */
  readonly head: Head
  /** The next entries, each with the size of its data. Empty only if there are no more entries. */
  readonly entries: ReadonlyArray<Position & { readonly bytes: number }>
}

/** The state after applying the log up to and including position `at`. The log treats the bytes as opaque. */
export interface Snapshot<E> {
  /** The last entry whose effects the snapshot contains. */
  readonly at: Position
  /** The content of the snapshot, in pieces. */
  readonly bytes: Stream.Stream<Uint8Array, E>
  /** The approximate size of a stored snapshot, in bytes. A node uses it to decide when to compact. */
  readonly size?: number | undefined
}

/**
 * The name of the record that marks an unfinished move of the log from a directory into the database. The
 * record is emptied when the move is complete.
 */
export const moving = "moving"

/** How often an idle node checks that it is still the leader of the log. */
export const idleMillis = 10_000

/**
 * A log in a database, on which `SharedNode` runs (SPEC §25). Provide it with `SharedLogSql.layer`, or with
 * `SharedLogMemory.layer` in tests. Only the node calls these methods.
 *
 * One process at a time leads the log. A new leader fences the previous leader, whose next write then fails.
 * Every implementation guarantees:
 *
 * - Each index has one entry, and there are no gaps.
 * - A fenced leader cannot add an entry.
 * - If the database loses an entry that a reader has seen, that reader's next read fails.
 */
export class SharedLog extends Context.Service<
  SharedLog,
  {
    /** The name of the log. A node adds it to its log lines, as the annotation `log`. */
    readonly name?: string | undefined
    /** True if the log ends with the process. An encryption then does not load the KEK a second time. */
    readonly isInMemory?: boolean | undefined
    /** Reads the current leader of the log, and the positions at which the log begins and ends. */
    readonly head: Effect.Effect<Head, SharedLogUnavailable>
    /**
     * Returns the log's `Head` from the next periodic poll of the database, within 10 seconds. One poll can
     * serve several logs.
     *
     * An idle node uses the result to notice that another process has taken over the log.
     *
     * The result cannot prove that this node is still the leader. After a database failover, the answer may
     * come from the old primary server, which might not know of a takeover.
     */
    readonly nextHead: Effect.Effect<Head, SharedLogUnavailable>
    /**
     * How long a node retries a call that fails with `SharedLogUnavailable`. After this time, the node stops.
     * The default is five minutes.
     */
    readonly patienceMillis?: number | undefined
    /**
     * Takes over the log. The new term must be higher than the term of every earlier leader and of every
     * entry. Repeating the call with the same `Lead` is harmless. Fails with `SharedLogFenced` if another
     * process has taken this term or a later term.
     */
    readonly lead: (lead: Lead) => Effect.Effect<Head, SharedLogFenced | SharedLogUnavailable>
    /**
     * Starts moving a log into the database. Resets the log in the database, so that the first entry will
     * follow position `after`. Also writes the record named `moving`.
     *
     * Entries left by an unfinished move are discarded. If the database holds any other entries for this log,
     * the call fails with `SharedLogInUse`. The caller takes a new term before it copies anything, because a
     * late copy of this call would empty the log again.
     */
    readonly begin: (
      lead: Lead,
      after: Position
    ) => Effect.Effect<
      void,
      SharedLogFenced | SharedLogInUse | SharedLogRolledBack | SharedLogUnavailable
    >
    /**
     * Checks that `lead` is still the leader, and that the database still has the entry at position `seen`.
     * The check always queries the database, and never uses a cached answer. After a database failover, the
     * check cannot succeed on the old primary.
     */
    readonly confirm: (
      lead: Lead,
      seen: Position
    ) => Effect.Effect<void, SharedLogFenced | SharedLogRolledBack | SharedLogUnavailable>
    /**
     * Reads the named records that leaders have stored. Only the latest record with each name is returned.
     */
    readonly records: Effect.Effect<ReadonlyMap<string, Uint8Array>, SharedLogUnavailable>
    /**
     * Returns once the database has committed the append.
     *
     * If an attempt gets no answer and its retry fails with `SharedLogFenced`, the first attempt may still
     * have been committed.
     *
     * The call fails with `SharedLogRolledBack` if the database has lost one of this leader's acknowledged
     * writes. It fails with that error even if another process has since taken over.
     */
    readonly append: (
      append: Append
    ) => Effect.Effect<void, SharedLogFenced | SharedLogRolledBack | SharedLogUnavailable>
    /**
     * Reads the entries that follow position `after`. Fails if the database has lost the entry at that
     * position.
     */
    readonly read: (options: {
      /** The last entry that the caller already has. */
      readonly after: Position
      /** The size limit of the page. The first entry is returned whatever its size. */
      readonly bytesMax: number
    }) => Effect.Effect<Page, SharedLogTrimmed | SharedLogRolledBack | SharedLogUnavailable>
    /** Like `read`, but without the entries' data. An opening needs the term and size of every entry. */
    readonly outline: (
      after: Position
    ) => Effect.Effect<Outline, SharedLogTrimmed | SharedLogRolledBack | SharedLogUnavailable>
    /** Like `read`, but never ends. The stream waits for new entries, and survives database outages. */
    readonly follow: (
      after: Position
    ) => Stream.Stream<ReadonlyArray<Entry>, SharedLogTrimmed | SharedLogRolledBack>
    /**
     * Saves a snapshot. The new snapshot replaces the stored snapshot once the save is complete. A snapshot
     * that is not newer than the stored snapshot is ignored. Saves run one at a time.
     */
    readonly saveSnapshot: <E>(
      lead: Lead,
      snapshot: Snapshot<E>
    ) => Effect.Effect<void, E | SharedLogFenced | SharedLogRolledBack | SharedLogUnavailable>
    /**
     * The newest complete snapshot. If a newer snapshot replaces it during a read, the read fails with
     * `SharedLogTrimmed`.
     */
    readonly snapshot: Effect.Effect<
      Snapshot<SharedLogTrimmed | SharedLogUnavailable> | undefined,
      SharedLogUnavailable
    >
    /** The stored pieces of replaced or unfinished snapshots. Omit this if a save can leave none. */
    readonly leftoverPieces?:
      | {
          /** Counts the pieces, for the audit. */
          readonly count: Effect.Effect<number, SharedLogUnavailable>
          /** Removes the pieces, for the scrub. Does nothing if another process has taken over the log. */
          readonly remove: (lead: Lead) => Effect.Effect<void, SharedLogUnavailable>
        }
      | undefined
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
