/**
 * Records where a node's log begins, and which state generation belongs to it (SPEC §8, §16).
 *
 * A snapshot is installed by the single log commit that writes this record. The pointer never moves to a
 * lower index or an earlier generation.
 * Proof: `test/contracts/LogInstallation.ts`.
 */
import type { LogIndex, StateGeneration } from "../Ids.ts"
import * as Position from "../raft/Position.ts"

/** `index` and `term` identify the entry just before the log's first entry, whose term must stay known. */
export interface SnapshotPointer extends Position.Position {
  /** The cutover index, if the marker is at or below `index`; else 0. */
  readonly cutover: LogIndex
  /** The generation of the state environment that has applied all entries up to `index`, or more. */
  readonly generation: StateGeneration
}

/** The pointer of a log that has never been compacted. */
export const initial: SnapshotPointer = {
  index: Position.noIndex,
  term: Position.noTerm,
  cutover: Position.noIndex,
  generation: 0 as StateGeneration
}
