/**
 * The contract between the log and its backend: tables of bytes that commit atomically (SPEC §8).
 *
 * `LogEnvironment` builds the log store on these tables. Proof: `test/contracts/RaftLogStore.ts`.
 */

import type * as Effect from "effect/Effect"
import type { LogIndex, Term } from "../../domain/Ids.ts"
import type * as Note from "../../domain/replication/log/Note.ts"
import type { Position } from "../../domain/replication/raft/Position.ts"

/**
 * The names of the records that the log stores besides its entries. The record `local` has its own table, and
 * the other records are in the table `meta`.
 */
export type RecordName =
  | "formatVersion"
  | "hardState"
  | "snapshotPointer"
  | "writtenAnew"
  | "local"
  | Note.Name

/** One atomic commit. */
export interface LogChanges {
  /** The name of the commit, used in errors and in a `MemoryDisk`'s journal. */
  readonly operation: string
  /**
   * The entries to remove: `from` is included, and `until` is not. The removal happens before the new entries
   * are added.
   */
  readonly remove: { readonly from: LogIndex; readonly until: LogIndex } | undefined
  /**
   * The new entries in ascending order. They come after all entries that `remove` leaves in the log. The
   * backend takes ownership of the bytes.
   */
  readonly entries: ReadonlyArray<{ readonly index: LogIndex; readonly record: Buffer }>
  /** Whether the backend may store large entries in pieces, which earlier releases cannot read. */
  readonly mayCut: boolean
  /** The named records to write. They are written after `remove` and `entries` are applied. */
  readonly records: ReadonlyArray<{ readonly name: RecordName; readonly record: Buffer }>
}

export const bytesOf = (records: ReadonlyArray<{ readonly record: Buffer }>): number =>
  records.reduce((bytes, { record }) => bytes + record.length, 0)

/** A backend that stores bytes under keys. Reads are synchronous and see the last commit. */
export interface LogTables {
  /** Reads the record of an entry. The caller owns the returned bytes. */
  readonly entry: (index: LogIndex) => Uint8Array | undefined
  /** Returns about how many bytes an entry takes, or 0 if it is missing. Never throws. */
  readonly entryBytes: (index: LogIndex) => number
  /** Returns an entry's term without its record. Only a backend that can free records needs this. */
  readonly term?: (index: LogIndex) => Term | undefined
  /** Present if `entry` can read only loaded entries. `load` is that of `RaftLogStore`. */
  readonly paging?: {
    readonly load: (applied: Position) => Effect.Effect<void>
    readonly isLoaded: (index: LogIndex) => boolean
  }
  /** Returns the first index, the last index and the entry count, or `undefined` if no entry is stored. */
  readonly extent: () =>
    | {
        readonly first: LogIndex
        readonly last: LogIndex
        readonly count: number
        /** The approximate size of the entries. */
        readonly bytes: number
      }
    | undefined
  /** Reads a named record. The caller owns the returned bytes. */
  readonly record: (name: RecordName) => Uint8Array | undefined
  /** Issues all changes synchronously, and returns when they are durable. */
  readonly commit: (changes: LogChanges) => Effect.Effect<void, unknown>
  /**
   * Replaces the current file with a copy that also holds the `writtenAnew` record. That record is built by
   * `recordOf`, which is called while commits are paused for the copy.
   */
  readonly writeAnew: (recordOf: () => Buffer) => Effect.Effect<void, unknown>
}
