/**
 * What the leader of a log in a database keeps in memory of the untrimmed entries (SPEC §25).
 *
 * The cache knows the term and the rough size of every entry, which Raft and the compaction need. It has
 * the records of one range of entries: a page of the replay, or the new entries that are not released yet.
 * Reading another record is a bug, and throws.
 * Proof: `test/layers/replication/postgres/EntryCache.test.ts`, `test/layers/node/SharedMemory.test.ts`.
 */

import type { LogIndex, Term } from "../../../domain/Ids.ts"
import { invariant } from "../../../domain/Invariant.ts"
import * as Limits from "../../../domain/Limits.ts"
import * as Position from "../../../domain/replication/raft/Position.ts"
import { countOf } from "../../../domain/storage/SortedMap.ts"
import type { LogTables } from "../../storage/LogTables.ts"

/** Consecutive entries of one term. A million small entries need only a few hundred runs. */
interface Run {
  readonly term: Term
  readonly first: LogIndex
  count: number
  bytes: number
}

/** Only a run of one entry is larger, so the average size in a run hides no large entry. */
const runBytesMax = Limits.mebibyte

/** A mutable cache of consecutive entries. */
export class EntryCache {
  private readonly runs: Array<Run> = []
  /** In ascending order. */
  private readonly records = new Map<LogIndex, Buffer>()
  private last: LogIndex = Position.noIndex

  /** Adds the next entry, and takes ownership of its record. */
  add(position: Position.Position, record: Buffer): void {
    this.outline(position, record.length)
    this.records.set(position.index, record)
  }

  /** Adds the next entry without its record, which has `bytes`. */
  outline({ index, term }: Position.Position, bytes: number): void {
    const run = this.runs.at(-1)
    if (run?.term === term && run.bytes + bytes <= runBytesMax) {
      run.count += 1
      run.bytes += bytes
    } else this.runs.push({ term, first: index, count: 1, bytes })
    this.last = index
  }

  /** Replaces all records with those of the entries from `first` on. */
  setPage(first: LogIndex, records: ReadonlyArray<Buffer>): void {
    this.records.clear()
    for (const [at, record] of records.entries()) this.records.set(Position.plus(first, at), record)
  }

  readonly isLoaded = (index: LogIndex): boolean => this.records.has(index)

  /** Frees the records up to and including `through`. */
  release(through: LogIndex): void {
    for (const index of this.records.keys()) {
      if (index > through) return
      this.records.delete(index)
    }
  }

  /** Forgets the entries below `until`. */
  remove(until: LogIndex): void {
    this.release(Position.before(until))
    this.runs.splice(0, this.runCountBelow(until))
    const run = this.runs[0]
    if (run === undefined || run.first >= until) return
    const count = run.first + run.count - until
    const bytes = Math.ceil((run.bytes * count) / run.count)
    this.runs[0] = { ...run, first: until, count, bytes }
  }

  readonly entry: LogTables["entry"] = (index) => {
    const record = this.records.get(index)
    if (record !== undefined) return Buffer.from(record)
    invariant(
      this.runOf(index) === undefined,
      "an entry that is not loaded is read from the database, not from memory"
    )
    return undefined
  }

  readonly entryBytes: LogTables["entryBytes"] = (index) => {
    const run = this.runOf(index)
    return run === undefined ? 0 : Math.ceil(run.bytes / run.count)
  }

  readonly term = (index: LogIndex): Term | undefined => this.runOf(index)?.term

  readonly extent: LogTables["extent"] = () => {
    const { last, runs } = this
    const first = runs[0]?.first
    if (first === undefined) return undefined
    const bytes = runs.reduce((sum, run) => sum + run.bytes, 0)
    return { first, last, count: last - first + 1, bytes }
  }

  private runOf(index: LogIndex): Run | undefined {
    const run = this.runs[this.runCountBelow(index)]
    return run !== undefined && run.first <= index ? run : undefined
  }

  /** Counts the runs that end below `index`, with a binary search. */
  private runCountBelow(index: LogIndex): number {
    const { runs } = this
    return countOf(runs.length, (at) => runs[at]!.first + runs[at]!.count <= index)
  }
}
