/** One slot of the replicated log (SPEC §1). Proof: `test/domain/replication/raft/Replication.test.ts`. */
import type { LogIndex, Term } from "../../Ids.ts"

/**
 * The purpose of an entry. `normal` carries a proposal. `noop` is a new leader's first entry. `membership`
 * changes the configuration. `registration` announces that a node will encrypt entries, and includes a
 * counter (epoch) that reveals a restored or cloned disk (SPEC §6). Only `normal` entries are ever sealed.
 */
export type EntryKind = "normal" | "noop" | "membership" | "registration"

/** An entry of the log. `data` is immutable from the moment the entry exists. */
export interface Entry {
  readonly term: Term
  readonly index: LogIndex
  readonly kind: EntryKind
  readonly data: Uint8Array
}

/** The size of an entry without its data, in a message or on disk: term, index, kind and lengths. */
export const overheadBytes = 24

/** Returns the size of an entry. The byte limits in the Raft core and in each log store use this size. */
export const bytesOf = (entry: Entry): number => overheadBytes + entry.data.length

/** Returns the total size of the entries' data. This size counts towards `uncommittedBytesMax`. */
export function dataBytesOf(entries: ReadonlyArray<Entry>): number {
  let bytes = 0
  for (const entry of entries) bytes += entry.data.length
  return bytes
}

/** The size of several entries, each counted by {@link bytesOf}. */
export function totalBytesOf(entries: ReadonlyArray<Entry>): number {
  let bytes = 0
  for (const entry of entries) bytes += bytesOf(entry)
  return bytes
}

/**
 * Returns the longest prefix of `entries` that fits in `bytesMax`. The first entry is always included, so
 * that an entry larger than the limit still makes progress.
 */
export function prefixWithin(
  entries: ReadonlyArray<Entry>,
  bytesMax: number
): ReadonlyArray<Entry> {
  let bytes = 0
  for (let count = 0; count < entries.length; count++) {
    bytes += bytesOf(entries[count]!)
    if (bytes > bytesMax && count > 0) return entries.slice(0, count)
  }
  return entries
}
