/**
 * Moves the start of the log, by compacting a prefix or by installing a snapshot (SPEC §8, §16).
 *
 * One record, the snapshot pointer, defines where the log begins. Entries up to the pointer are obsolete,
 * whether or not they have been removed yet. The pointer never moves back. When a snapshot is installed, the
 * entries after its index are kept only if the entry at that index has the snapshot's term. Entries are
 * removed in commits of limited size, however long the log is.
 * Proof: `test/contracts/LogInstallation.ts`, `test/layers/replication/engine/SnapshotCrash.test.ts`.
 */

import * as Effect from "effect/Effect"
import * as Semaphore from "effect/Semaphore"
import type { GroupId, LogIndex, StateGeneration, Term } from "../../domain/Ids.ts"
import { invariant } from "../../domain/Invariant.ts"
import * as Limits from "../../domain/Limits.ts"
import type { LogWriteFailure } from "../../domain/replication/log/Errors.ts"
import * as HardStateRecord from "../../domain/replication/log/HardStateRecord.ts"
import * as Note from "../../domain/replication/log/Note.ts"
import type { SnapshotPointer } from "../../domain/replication/log/SnapshotPointer.ts"
import * as SnapshotPointerRecord from "../../domain/replication/log/SnapshotPointerRecord.ts"
import type { HardState } from "../../domain/replication/raft/HardState.ts"
import * as Position from "../../domain/replication/raft/Position.ts"
import * as FileCreationRecord from "../../domain/storage/FileCreationRecord.ts"
import type { Compaction, Installation } from "../../services/storage/RaftLogStore.ts"
import type { LogChanges, LogTables } from "./LogTables.ts"

/**
 * Tracks, in memory, where the log begins and ends. These fields normally change after the write to disk has
 * finished. Compaction is the exception: it changes the fields first, and then removes the entries.
 */
export class Cursor {
  pointer: SnapshotPointer
  last: LogIndex
  /** The approximate size of the entries. */
  bytes: number

  constructor(pointer: SnapshotPointer, last: LogIndex, bytes: number) {
    this.pointer = pointer
    this.last = last
    this.bytes = bytes
  }

  get count(): number {
    return this.last - this.pointer.index
  }

  /** Lowers the size estimate when `count` entries are removed, assuming that they have the average size. */
  forget(count: number): void {
    this.bytes -= this.count === 0 ? 0 : Math.round((this.bytes * count) / this.count)
  }

  get first(): LogIndex {
    return Position.after(this.pointer.index)
  }
}

/** The parts of the log that this module uses. */
export interface Parts {
  readonly groupId: GroupId
  readonly cursor: Cursor
  readonly commit: (changes: LogChanges) => Effect.Effect<void, LogWriteFailure>
  readonly entryBytes: LogTables["entryBytes"]
  /** Behaves like `LogReader.term`. */
  readonly term: (index: LogIndex) => Term | undefined
  readonly hardState: () => HardState
  /** Whether the state has ever been marked as damaged. */
  readonly hasMark: () => boolean
}

/** One commit removes at most this many entries and bytes, which keeps each transaction short. */
const removedCountMax = 256
const removedBytesMax = 8 * Limits.mebibyte

type Records = LogChanges["records"]

/** Describes a commit that appends no entries. */
export const changesOf = (
  operation: string,
  remove: LogChanges["remove"],
  records: Records
): LogChanges => ({
  operation,
  remove,
  entries: [],
  mayCut: false,
  records
})

const pointerRecord = (groupId: GroupId, pointer: SnapshotPointer): Records[number] => ({
  name: "snapshotPointer",
  record: SnapshotPointerRecord.encode(groupId, pointer)
})

const creationRecord = (groupId: GroupId, first: LogIndex): Records[number] => ({
  name: "writtenAnew",
  record: FileCreationRecord.encode("log", groupId, first)
})

export const make = (parts: Parts) => {
  // A compaction consists of several commits. This lock stops the installation of a snapshot from moving the
  // snapshot pointer while one of those commits is in progress.
  const exclusively = Semaphore.makeUnsafe(1).withPermits(1)
  return {
    compact: makeCompact(parts, exclusively),
    install: makeInstall(parts, exclusively),
    replaceState: makeReplaceState(parts, exclusively)
  }
}

type Exclusively = <A, E>(effect: Effect.Effect<A, E>) => Effect.Effect<A, E>

/** Returns a wrapper that asserts that no other effect in that wrapper is in progress. */
export function makeAlone(rule: string): Exclusively {
  let isRunning = false
  const end = Effect.sync(() => {
    isRunning = false
  })
  return (effect) =>
    Effect.suspend(() => {
      invariant(!isRunning, rule)
      isRunning = true
      return Effect.ensuring(effect, end)
    })
}

/**
 * Builds `compact`. The cursor moves before the entries are removed, so a concurrent reader sees the entries
 * as compacted instead of missing.
 */
const makeCompact = (
  { commit, cursor, entryBytes, groupId, term }: Parts,
  exclusively: Exclusively
) => {
  const forget = ({ cutover, through: end }: Compaction) =>
    Effect.suspend(() => {
      const from = cursor.first
      if (from > end) return Effect.void
      const through = Position.plus(from, removedAtOnce(entryBytes, { first: from, last: end }) - 1)
      const lastTerm = term(through)
      invariant(lastTerm !== undefined, "compacted entries are in the log")
      const { generation } = cursor.pointer
      const pointerCutover = cutover <= through ? cutover : Position.noIndex
      invariant(
        pointerCutover >= cursor.pointer.cutover,
        "compaction keeps the log's cutover index"
      )
      cursor.forget(through - from + 1)
      cursor.pointer = { index: through, term: lastTerm, cutover: pointerCutover, generation }
      const remove = { from, until: Position.after(through) }
      return commit(changesOf("compact", remove, [pointerRecord(groupId, cursor.pointer)]))
    })
  return Effect.fnUntraced(function* (compaction: Compaction) {
    invariant(compaction.through <= cursor.last, "compacted entries are in the log")
    while (cursor.first <= compaction.through) yield* exclusively(forget(compaction))
  }, makeAlone("one compaction at a time"))
}

/**
 * Returns how many entries one commit may remove, going from `first` up or down to `last`. It measures each
 * entry, because an average would hide a bulk load behind the small writes that follow it.
 */
function removedAtOnce(
  entryBytes: Parts["entryBytes"],
  { first, last }: { readonly first: LogIndex; readonly last: LogIndex }
): number {
  const countMax = Math.min(removedCountMax, Math.abs(last - first) + 1)
  let bytes = 0
  for (let count = 0; count < countMax; count++) {
    bytes += entryBytes(Position.plus(first, last < first ? -count : count))
    if (bytes > removedBytesMax) return Math.max(1, count)
  }
  return countMax
}

/**
 * Builds `replaceState`, which makes the snapshot pointer refer to a new copy (generation) of the state. The
 * log entries are unchanged.
 */
const makeReplaceState =
  ({ commit, cursor, groupId }: Parts, exclusively: Exclusively) =>
  (generation: StateGeneration) =>
    Effect.suspend(() => {
      invariant(generation > cursor.pointer.generation, "a copied state has a later generation")
      const pointer = { ...cursor.pointer, generation }
      const changes = changesOf("replace the state", undefined, [pointerRecord(groupId, pointer)])
      return Effect.map(commit(changes), () => {
        cursor.pointer = pointer
      })
    }).pipe(exclusively, Effect.uninterruptible)

/**
 * Installs a snapshot in three steps:
 * 1. Removes the entries that conflict with the snapshot, newest first, as if a leader had overwritten them.
 *    A crash during this step leaves the old log and state, minus entries that were never committed.
 * 2. Writes the pointer. The snapshot is installed as soon as this commit is durable.
 * 3. Removes the obsolete entries up to the pointer.
 */
const makeInstall = (
  { commit, cursor, entryBytes, groupId, hardState, hasMark, term }: Parts,
  exclusively: Exclusively
) => {
  const truncate = Effect.fnUntraced(function* (first: LogIndex) {
    while (cursor.last >= first) {
      const until = Position.after(cursor.last)
      const count = removedAtOnce(entryBytes, { first: cursor.last, last: first })
      const from = Position.plus(until, -count)
      yield* commit(changesOf("truncate", { from, until }, []))
      cursor.forget(count)
      cursor.last = Position.before(from)
    }
  })

  const writePointer = ({ hardState: newHardState, ...pointer }: Installation) =>
    Effect.suspend(() => {
      const { index } = pointer
      const current = newHardState ?? hardState()
      // The stored commit index must not point past the end of the log on disk. Raft's commit index can be
      // higher, because this node may not have written the newest committed entries yet. A later write stores
      // those entries, and raises the stored commit index.
      const storedCommit = Position.smaller(current.commit, cursor.last)
      const nextHardState = { ...current, commit: Position.larger(storedCommit, index) }
      const records: Records = [
        pointerRecord(groupId, pointer),
        { name: "hardState", record: HardStateRecord.encode(groupId, nextHardState) },
        ...(hasMark()
          ? [{ name: Note.damage, record: Note.encode(groupId, Note.damage, undefined) }]
          : []),
        // A log that has never held an entry is as clean as a scrubbed one.
        ...(cursor.last === 0 ? [creationRecord(groupId, Position.after(index))] : [])
      ]
      return Effect.map(commit(changesOf("install", undefined, records)), () => {
        cursor.forget(Math.min(cursor.last, index) - cursor.pointer.index)
        cursor.pointer = pointer
        cursor.last = Position.larger(cursor.last, index)
      })
    })

  return (installation: Installation) =>
    Effect.suspend(() => {
      const { cutover, generation, index } = installation
      const before = cursor.pointer
      invariant(index >= before.index, "a snapshot is not older than the log's beginning")
      invariant(generation > before.generation, "a snapshot's state has a later generation")
      invariant(before.cutover === 0 || before.cutover === cutover, "the cutover index is fixed")
      const first = cursor.first
      const end = cursor.last
      const hasConflict = index <= end && term(index) !== installation.term
      invariant(
        !hasConflict || hardState().commit < index,
        "an entry that conflicts with a snapshot was never committed"
      )
      return (hasConflict ? truncate(Position.after(index)) : Effect.void).pipe(
        Effect.andThen(writePointer(installation)),
        Effect.andThen(removeThrough({ commit, entryBytes }, { first, last: end }, index))
      )
    }).pipe(exclusively, Effect.uninterruptible)
}

/**
 * Removes the stored entries up to and including `through`, which are obsolete, in batches. This function
 * also runs at startup, if a crash interrupted the installation of a snapshot.
 */
export const removeThrough = Effect.fnUntraced(function* (
  { commit, entryBytes }: Pick<Parts, "commit" | "entryBytes">,
  stored: { readonly first: LogIndex; readonly last: LogIndex } | undefined,
  through: LogIndex
): Effect.fn.Return<void, LogWriteFailure> {
  if (stored === undefined) return
  const last = Position.smaller(through, stored.last)
  for (let from = stored.first; from <= last; ) {
    const until = Position.plus(from, removedAtOnce(entryBytes, { first: from, last }))
    yield* commit(changesOf("remove", { from, until }, []))
    from = until
  }
})
