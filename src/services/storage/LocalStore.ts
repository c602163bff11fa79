/**
 * Stores the node's record about itself (SPEC §3, §6, §8: table `local` of the log environment).
 *
 * The record is never replicated, included in a snapshot, or rebuilt from a peer. If the disk is restored
 * from an old copy, the counters in the record (the epoch and the boot count) return to earlier values. The
 * cluster uses these counters to detect that the disk was restored. Proof: `test/contracts/LocalStore.ts`.
 */

import * as Context from "effect/Context"
import type * as Effect from "effect/Effect"
import type { LogWriteFailure } from "../../domain/replication/log/Errors.ts"
import type { LocalRecord } from "../../domain/replication/log/LocalRecord.ts"
import type * as Note from "../../domain/replication/log/Note.ts"
import type { Entry } from "../../domain/replication/raft/Entry.ts"

export class LocalStore extends Context.Service<
  LocalStore,
  {
    /**
     * Returns the record, or `undefined` if the directory was never initialized. Throws `RecordCorrupted` if
     * the record is damaged.
     */
    readonly read: () => LocalRecord | undefined
    /** Replaces the record; returns when it is durable. A failure is fatal to the node. */
    readonly write: (record: LocalRecord) => Effect.Effect<void, LogWriteFailure>
    /** Returns the body of a note, if there is one. Throws `RecordCorrupted` if the note is damaged. */
    readonly readNote: (name: Note.Name) => Buffer | undefined
    /** Replaces or removes a note; returns when that is durable. A failure is fatal to the node. */
    readonly writeNote: (
      name: Note.Name,
      body: Uint8Array | undefined
    ) => Effect.Effect<void, LogWriteFailure>
    /**
     * Founds a cluster. Atomically writes the record and the first log entries, and marks those entries as
     * committed. The log must be empty.
     */
    readonly found: (
      record: LocalRecord,
      entries: ReadonlyArray<Entry>
    ) => Effect.Effect<void, LogWriteFailure>
  }
>()("sealog/LocalStore") {}
