/**
 * Reads and validates the records of a stored log (SPEC §8).
 *
 * A damaged or missing entry is never reported as the end of the log.
 * Proof: `test/contracts/LogOpening.ts`.
 */
import * as Result from "effect/Result"
import { RecordCorrupted } from "../../domain/base/bytes/Errors.ts"
import type { GroupId, LogIndex } from "../../domain/Ids.ts"
import * as EntryRecord from "../../domain/replication/log/EntryRecord.ts"
import { LogCorrupted } from "../../domain/replication/log/Errors.ts"
import * as HardStateRecord from "../../domain/replication/log/HardStateRecord.ts"
import * as SnapshotPointer from "../../domain/replication/log/SnapshotPointer.ts"
import * as SnapshotPointerRecord from "../../domain/replication/log/SnapshotPointerRecord.ts"
import type * as Entry from "../../domain/replication/raft/Entry.ts"
import * as HardState from "../../domain/replication/raft/HardState.ts"
import * as Position from "../../domain/replication/raft/Position.ts"
import { Cursor } from "./LogPrefix.ts"
import type { LogTables } from "./LogTables.ts"

/**
 * Opens the log's cursor. Refuses a log that has a gap, has a damaged entry at either end, or ends below the
 * durable commit index. Such a log might lack a committed entry. This node could then vote for a leader that
 * also lacks the entry, and the cluster would lose the entry.
 *
 * Also refuses a log whose hard state (term and vote) was lost, because the node could then vote twice in a
 * term. The hard state is written no later than the first entry, so a node that has entries must also have a
 * hard state.
 */
export function openCursor(groupId: GroupId, tables: LogTables): Cursor {
  const pointer = pointerOf(groupId, tables)
  const last = lastOf(groupId, tables, Position.after(pointer.index))
  if (
    last > 0 &&
    tables.record("hardState") === undefined &&
    tables.record("local") !== undefined
  ) {
    throw new RecordCorrupted({ record: "hardState", groupId, reason: "missing" })
  }
  if (readHardState(groupId, tables).commit > last)
    throw missingEntry(groupId, Position.after(last))
  return new Cursor(pointer, last, tables.extent()?.bytes ?? 0)
}

export function pointerOf(groupId: GroupId, tables: LogTables): SnapshotPointer.SnapshotPointer {
  const record = tables.record("snapshotPointer")
  if (record === undefined) return SnapshotPointer.initial
  return Result.getOrThrow(SnapshotPointerRecord.decode(groupId, record))
}

/** Returns the index of the first stored entry, even if that entry is obsolete and awaits removal. */
export const firstHeldOf = (groupId: GroupId, tables: LogTables): LogIndex =>
  tables.extent()?.first ?? Position.after(pointerOf(groupId, tables).index)

function lastOf(groupId: GroupId, tables: LogTables, first: LogIndex): LogIndex {
  const extent = tables.extent()
  if (extent === undefined) return Position.before(first)
  if (extent.first !== first) throw missingEntry(groupId, first)
  if (extent.count !== extent.last - extent.first + 1) {
    throw missingEntry(groupId, firstGap(tables, extent.first, extent.last))
  }
  if (tables.paging !== undefined) return extent.last
  readEntry(groupId, tables, extent.first)
  readEntry(groupId, tables, extent.last)
  return extent.last
}

function firstGap(tables: LogTables, first: LogIndex, last: LogIndex): LogIndex {
  let index = first
  while (index < last && tables.entry(index) !== undefined) index = Position.after(index)
  return index
}

export function readEntry(groupId: GroupId, tables: LogTables, index: LogIndex): Entry.Entry {
  const record = tables.entry(index)
  if (record === undefined) throw missingEntry(groupId, index)
  return Result.getOrThrow(EntryRecord.decode(groupId, index, record))
}

export function readHardState(groupId: GroupId, tables: LogTables): HardState.HardState {
  const record = tables.record("hardState")
  return record === undefined
    ? HardState.initial
    : Result.getOrThrow(HardStateRecord.decode(groupId, record))
}

const missingEntry = (groupId: GroupId, index: LogIndex): LogCorrupted =>
  new LogCorrupted({ groupId, index, reason: "missing" })
