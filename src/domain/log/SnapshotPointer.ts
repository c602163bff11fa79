/**
 * Records where a node's log begins, and which state generation belongs to it (SPEC §8, §16).
 *
 * A snapshot is installed by the single log commit that writes this record. The pointer never moves to a
 * lower index or an earlier generation.
 * Proof: `test/contracts/LogInstallation.ts`.
 */
import type { LogIndex, StateGeneration } from "../Ids.ts"
import * as Position from "../raft/Position.ts"

/** `index` and `term` identify the last compacted entry. Raft still needs the term of that entry. */
export interface SnapshotPointer extends Position.Position {
  /**
   * The index of the cutover marker, after which entries are sealed. 0 if no marker is at or below `index`.
   */
  readonly cutover: LogIndex
  /** Identifies the copy of the state that belongs to this log. That copy has applied at least `index`. */
  readonly generation: StateGeneration
}

/** The pointer of a log that has never been compacted. */
export const initial: SnapshotPointer = {
  index: Position.noIndex,
  term: Position.noTerm,
  cutover: Position.noIndex,
  generation: 0 as StateGeneration
}
