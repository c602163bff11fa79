/**
 * What the leader of a log in a database keeps in memory of the untrimmed entries (SPEC §25).
 *
 * The cache has the term and the size of every entry, which Raft and the compaction need. It has an entry's
 * record only until the entry is released. Reading a released record is a bug, and throws.
 * Proof: `test/layers/database-log/EntryCache.test.ts`, `test/layers/node/SharedMemory.test.ts`.
 */
import type { LogIndex, Term } from "../../domain/Ids.ts"
import { invariant } from "../../domain/Invariant.ts"
import * as Position from "../../domain/raft/Position.ts"
import type { LogTables } from "../storage/LogTables.ts"

/** A mutable cache of consecutive entries. */
export class EntryCache {
  /** Both maps end at `last`. */
  private readonly outlines = new Map<LogIndex, { readonly term: Term; readonly bytes: number }>()
  private readonly records = new Map<LogIndex, Buffer>()
  private bytes = 0
  private last: LogIndex = Position.noIndex

  /** Adds the next entry, and takes ownership of its record. */
  add({ index, term }: Position.Position, record: Buffer): void {
    this.outlines.set(index, { term, bytes: record.length })
    this.records.set(index, record)
    this.bytes += record.length
    this.last = index
  }

  /** Frees the records up to and including `through`. */
  release(through: LogIndex): void {
    const last = Position.smaller(through, this.last)
    for (let index = this.firstOf(this.records); index <= last; index++) this.records.delete(index)
  }

  /** Forgets the entries below `until`. */
  remove(until: LogIndex): void {
    this.release(Position.before(until))
    for (let index = this.firstOf(this.outlines); index < until && index <= this.last; index++) {
      this.bytes -= this.entryBytes(index)
      this.outlines.delete(index)
    }
  }

  readonly entry: LogTables["entry"] = (index) => {
    if (!this.outlines.has(index)) return undefined
    const record = this.records.get(index)
    invariant(record !== undefined, "an applied entry is read from the database, not from memory")
    return Buffer.from(record)
  }

  readonly entryBytes: LogTables["entryBytes"] = (index) => this.outlines.get(index)?.bytes ?? 0

  readonly term = (index: LogIndex): Term | undefined => this.outlines.get(index)?.term

  readonly extent: LogTables["extent"] = () => {
    const { bytes, last, outlines } = this
    if (outlines.size === 0) return undefined
    return { first: this.firstOf(outlines), last, count: outlines.size, bytes }
  }

  private firstOf({ size }: ReadonlyMap<LogIndex, unknown>): LogIndex {
    return Position.plus(this.last, 1 - size)
  }
}
