/**
 * A cache of the newest log entries. With the cache, a node can send and apply these entries without reading
 * the disk or verifying checksums.
 *
 * The cache never returns an entry that has been replaced. Proof: `RecentEntries.test.ts`.
 */
import type { LogIndex } from "../../Ids.ts"
import * as Limits from "../../Limits.ts"
import * as Entry from "../raft/Entry.ts"

/**
 * The size limits of the cache. A small cache is enough, because older entries can be read from disk. The
 * count is low because even a tiny entry can keep a block of Node's buffer pool (64 KiB) in memory.
 */
const countMax = 256
const bytesMax = 4 * Limits.mebibyte
/** An evicted entry leaves an empty slot in `row`. Once this many slots are empty, they are removed. */
const emptySlotsMax = 1_024

/** A mutable cache of consecutive entries. Its newest entry is the last entry that was written to the log. */
export class RecentEntries {
  /** The log index of `row[0]`. */
  private base = 0
  private row: Array<Entry.Entry | undefined> = []
  /** The offset of the oldest cached entry. The slots before it are empty. */
  private head = 0
  private bytes = 0

  get(index: LogIndex): Entry.Entry | undefined {
    return this.row[index - this.base]
  }

  /**
   * Adds entries that were just written. Any cached entries from the first new index onwards are replaced.
   */
  written(entries: ReadonlyArray<Entry.Entry>): void {
    const first = entries[0]?.index
    if (first === undefined) return
    const offset = first - this.base
    if (offset < this.head || offset > this.row.length) this.begin(first)
    else for (const replaced of this.row.splice(offset)) this.bytes -= Entry.bytesOf(replaced!)
    for (const entry of entries) {
      this.row.push(entry)
      this.bytes += Entry.bytesOf(entry)
    }
    while (this.row.length - this.head > countMax || this.bytes > bytesMax) {
      this.bytes -= Entry.bytesOf(this.row[this.head]!)
      this.row[this.head] = undefined
      this.head += 1
    }
    if (this.head < emptySlotsMax) return
    this.row = this.row.slice(this.head)
    this.base += this.head
    this.head = 0
  }

  private begin(first: LogIndex): void {
    this.base = first
    this.row = []
    this.head = 0
    this.bytes = 0
  }
}
