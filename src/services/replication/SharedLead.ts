/**
 * Tracks whether this process is still the leader (the only writer) of a log in a database (SPEC §25). A node
 * with a local log knows that it is the only writer. A node with a shared log has to ask the database.
 *
 * Once another process has taken over the log, this node answers no new reads.
 * Proof: `test/layers/node/SharedNode.test.ts`.
 */
import * as Context from "effect/Context"
import type * as Effect from "effect/Effect"
import type { BegunMove, Contents } from "../../domain/encryption/audit/DatabaseAudit.ts"
import type { LogIndex } from "../../domain/Ids.ts"
import type { NodeStopped } from "../../domain/replication/engine/Errors.ts"
import type { LogWriteFailure } from "../../domain/replication/log/Errors.ts"
import type {
  SharedLogFenced,
  SharedLogRolledBack,
  SharedLogTrimmed,
  SharedLogUnavailable
} from "../../domain/replication/postgres/Errors.ts"
import type { Entry } from "../../domain/replication/raft/Entry.ts"
import type { Snapshot } from "./SharedLog.ts"

/** Why a leader cannot read entries. */
export type ReadFailure =
  | SharedLogFenced
  | SharedLogRolledBack
  | SharedLogTrimmed
  | SharedLogUnavailable

/** Receives the entries that the database holds up to and including `through`, in order, a page at a time. */
export interface Inspection {
  readonly through: LogIndex
  readonly visit: (entries: ReadonlyArray<Entry>) => Effect.Effect<void>
}

export class SharedLead extends Context.Service<
  SharedLead,
  {
    /** Completes once a new database query confirms that this process is still the leader. */
    readonly confirmed: Effect.Effect<void, NodeStopped>
    /**
     * Saves a snapshot in the database. Once this call returns, the entries that the snapshot covers may be
     * trimmed. If the log has not moved to the database yet, this call does nothing, and does not even run
     * the `snapshot` effect.
     */
    readonly keep: <R>(
      snapshot: Effect.Effect<Snapshot<never>, never, R>
    ) => Effect.Effect<void, LogWriteFailure, R>
    /**
     * The size of the newest snapshot in the database, or 0 if there is none. Returns `undefined` while the
     * log has not moved to the database.
     */
    readonly snapshotBytes: () => number | undefined
    /** How long the oldest unanswered append or confirmation has waited for the database, or 0. */
    readonly waitMillis: () => number
    /** Frees the data of the entries up to and including `applied`, if the log is in the database. */
    readonly release: (applied: LogIndex) => void
    /**
     * Reads what the database holds of the log. While the log has not moved there, inspects no entry, and
     * returns what became of a begun move, or `undefined` if there is none.
     */
    readonly contents: (inspection: Inspection) => Effect.Effect<Contents | BegunMove | undefined>
    /** Fails when another process takes over or the database loses part of the log. The node then stops. */
    readonly failed: Effect.Effect<never, LogWriteFailure>
    /** Fails if the replay cannot load a page. The engine then stands still, so the opening must fail. */
    readonly replayFailed: Effect.Effect<never, ReadFailure>
    /** Stops waiting for an unresponsive database. Run this at shutdown, so that no write delays the exit. */
    readonly giveUp: Effect.Effect<void>
  }
>()("sealog/SharedLead") {}

/** A node on a disk has no `SharedLead`, and a movable node has one before its log moves. */
export const isInDatabase = (lead: SharedLead["Service"] | undefined): boolean =>
  lead?.snapshotBytes() !== undefined
