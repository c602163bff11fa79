/**
 * Decides when the log is compacted, and how far (SPEC §16).
 *
 * An entry is removed only after its effects are durable in the state. The newest entries are kept, so that a
 * slightly lagging member can catch up without a snapshot. If the entries are large, fewer are kept.
 * Proof: `Compaction.test.ts`.
 */
import type { LogIndex } from "../../Ids.ts"
import * as Limits from "../../Limits.ts"
import * as Position from "../raft/Position.ts"

export interface LogExtent {
  readonly first: LogIndex
  readonly last: LogIndex
  /** The approximate size of the entries on disk. */
  readonly bytes: number
  /** A member that receives a snapshot at this index needs the later entries. */
  readonly held?: LogIndex | undefined
}

export interface CompactionLimits {
  /** The log is compacted when it exceeds `entriesMax` or `bytesMax`. */
  readonly entriesMax: number
  readonly bytesMax: number
  /**
   * How many of the newest applied entries to keep for members that lag behind. Fewer are kept if they would
   * take more than half of `bytesMax`.
   */
  readonly tailEntries: number
  /** Limits the kept entries to this size, instead of half of `bytesMax`. */
  readonly tailBytes?: number
}

/** The log may grow to the size of its last snapshot, so that snapshots cost about as much as writes. */
export const databaseBytesMax = (snapshotBytes: number): number =>
  Math.max(Limits.mebibyte, snapshotBytes)

/** Replaying a small entry takes about as long as loading this much of a snapshot. */
const entryCostBytes = 8 * Limits.kibibyte

/**
 * Ties the limits of a log in a database to its last snapshot. Each compaction stores all data again, but
 * each takeover replays the entries. So the replay may take as long as the rest of a takeover, whose fixed
 * part equals half of the default `entriesMax`.
 */
export const inDatabase = (limits: CompactionLimits, snapshotBytes: number): CompactionLimits => ({
  ...limits,
  entriesMax: Math.max(limits.entriesMax, limits.entriesMax / 2 + snapshotBytes / entryCostBytes),
  bytesMax: Math.min(limits.bytesMax, databaseBytesMax(snapshotBytes)),
  tailBytes: 256 * Limits.kibibyte
})

const countOf = ({ first, last }: LogExtent): number => last - first + 1

/** Returns whether the log exceeds a limit. Must stay cheap, because it runs after every applied batch. */
export const isDue = (extent: LogExtent, { bytesMax, entriesMax }: CompactionLimits): boolean =>
  (countOf(extent) > entriesMax && extent.held === undefined) || extent.bytes > bytesMax

/**
 * Returns the index of the last entry to remove, or `undefined` if no entry should be removed. Entries after
 * `durable` are always kept, because their changes are not in the state on disk yet.
 */
export function through(
  extent: LogExtent,
  durable: LogIndex,
  limits: CompactionLimits
): LogIndex | undefined {
  if (!isDue(extent, limits)) return undefined
  const entryBytes = Math.max(1, extent.bytes / Math.max(1, countOf(extent)))
  const tailEntriesMax = Math.floor((limits.tailBytes ?? limits.bytesMax / 2) / entryBytes)
  const last = Position.smaller(durable, extent.last)
  const end = Position.plus(last, -Math.min(limits.tailEntries, tailEntriesMax))
  // First remove only what no member needs. If the log is still too large, the next call ignores the hold.
  const { first, held = end } = extent
  if (held >= first && held < end) return held
  return end < first ? undefined : end
}
