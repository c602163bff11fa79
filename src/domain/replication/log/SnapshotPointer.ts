/**
 * The record that says where a node's log begins, and which state directory (generation) belongs to that log
 * (SPEC §8, §16).
 *
 * A snapshot counts as installed as soon as this record is written, which takes one atomic write to the log's
 * database. The pointer never moves to a lower index or an earlier generation.
 * Proof: `test/contracts/LogInstallation.ts`.
 */
import type { LogIndex, StateGeneration } from "../../Ids.ts"
import * as Position from "../raft/Position.ts"

/** `index` and `term` identify the last compacted entry. Raft still needs the term of that entry. */
export interface SnapshotPointer extends Position.Position {
  /**
   * The index of the cutover marker, the entry that turned on log encryption. This field is 0 until
   * compaction has removed the marker from the log.
   */
  readonly cutover: LogIndex
  /**
   * The number of the state directory that belongs to this log. All entries up to `index` have been applied
   * to the state in that directory.
   */
  readonly generation: StateGeneration
}

/** The pointer of a log that has never been compacted. */
export const initial: SnapshotPointer = {
  index: Position.noIndex,
  term: Position.noTerm,
  cutover: Position.noIndex,
  generation: 0 as StateGeneration
}
