/**
 * A member's log: the entries in the store, followed by a tail that is not persisted yet.
 *
 * `applied` and `committed` never decrease, and `applied ≤ committed ≤ lastIndex`. When a newer leader
 * replaces stored entries, the tail and the store hold different entries at the same indexes. The tail then
 * takes precedence, until the driver has written it to the store.
 *
 * Entries at or below `committed` never change. Proof: `Log.test.ts`.
 */
import type { LogIndex, Term } from "../../Ids.ts"
import { invariant } from "../../Invariant.ts"
import * as Entry from "./Entry.ts"
import type { LogReader } from "./LogReader.ts"
import * as Position from "./Position.ts"
import type { Snapshot } from "./Snapshot.ts"

export class Log {
  private readonly reader: LogReader
  /** The last index known to be durable on a quorum. */
  private committedIndex: LogIndex
  /** The last index that the state machine has applied. */
  private appliedIndex: LogIndex
  /** Entries that are not known to be in the store; the first one has index `tailFrom`. */
  private tail: Array<Entry.Entry> = []
  private tailFrom: LogIndex
  /**
   * A snapshot that the driver has yet to install. While this field is set, the stored entries are obsolete.
   */
  private snapshotToInstall: Snapshot | undefined = undefined

  constructor(reader: LogReader) {
    this.reader = reader
    this.committedIndex = Position.before(reader.firstIndex())
    this.appliedIndex = this.committedIndex
    this.tailFrom = Position.after(reader.lastIndex())
  }

  get committed(): LogIndex {
    return this.committedIndex
  }

  get applied(): LogIndex {
    return this.appliedIndex
  }

  get firstIndex(): LogIndex {
    const snapshot = this.snapshotToInstall
    return snapshot === undefined ? this.reader.firstIndex() : Position.after(snapshot.index)
  }

  get lastIndex(): LogIndex {
    return Position.plus(this.tailFrom, this.tail.length - 1)
  }

  get last(): Position.Position {
    const index = this.lastIndex
    const term = this.term(index)
    invariant(term !== undefined, "the term of the last entry is always known")
    return { term, index }
  }

  get lastCommitted(): Position.Position {
    const term = this.term(this.committedIndex)
    invariant(term !== undefined, "the last committed entry is in the log or in the snapshot")
    return { term, index: this.committedIndex }
  }

  /** Returns `undefined` if the entry is compacted or past the end of the log. */
  term(index: LogIndex): Term | undefined {
    if (index >= this.tailFrom) return this.tail[index - this.tailFrom]?.term
    const snapshot = this.snapshotToInstall
    if (snapshot !== undefined) return snapshot.index === index ? snapshot.term : undefined
    return this.reader.term(index)
  }

  /** Returns whether the log holds an entry with this term and index. */
  matches(position: Position.Position): boolean {
    return this.term(position.index) === position.term
  }

  /** Returns whether a candidate's log, which ends at `last`, is at least as up to date as this log. */
  isUpToDate(last: Position.Position): boolean {
    return Position.isAtLeast(last, this.last)
  }

  /** Returns the entries starting at `from` that fit in `bytesMax`, or `undefined` if `from` is compacted. */
  entriesFrom(from: LogIndex, bytesMax: number): ReadonlyArray<Entry.Entry> | undefined {
    return from > this.lastIndex ? [] : this.slice(from, Position.after(this.lastIndex), bytesMax)
  }

  /** Returns the entries of `[from, until)` that fit in `bytesMax`; `undefined` if `from` is compacted. */
  slice(from: LogIndex, until: LogIndex, bytesMax: number): ReadonlyArray<Entry.Entry> | undefined {
    invariant(from <= until, "a range of the log does not end before it starts")
    if (from < this.firstIndex) return undefined
    invariant(until <= Position.after(this.lastIndex), "a range of the log ends within it")
    if (from === until) return []
    if (from >= this.tailFrom) return Entry.prefixWithin(this.tailSlice(from, until), bytesMax)
    const storedUntil = Position.smaller(until, this.tailFrom)
    const stored = this.reader.entries(from, storedUntil, bytesMax)
    invariant(stored[0]?.index === from, "the store returns a range from its first index")
    if (until <= this.tailFrom || stored.length < storedUntil - from) return stored
    return this.extendFromTail(stored, until, bytesMax)
  }

  /** Appends entries, replacing any existing entries at or above the first new index. */
  append(entries: ReadonlyArray<Entry.Entry>): void {
    const first = entries[0]
    if (first === undefined) return
    invariant(first.index > this.committedIndex, "a committed entry is never replaced")
    invariant(first.index <= Position.after(this.lastIndex), "the log has no gaps")
    if (first.index > this.lastIndex) {
      for (const entry of entries) this.tail.push(entry)
    } else if (first.index <= this.tailFrom) {
      this.tail = [...entries]
      this.tailFrom = first.index
    } else {
      this.tail = [...this.tail.slice(0, first.index - this.tailFrom), ...entries]
    }
  }

  /**
   * Adds the entries of a leader's append message, and returns the index of the last one. Returns `undefined`
   * and changes nothing if the log does not hold `previous`.
   *
   * The log is truncated only where an existing entry conflicts with a new entry. If every append truncated
   * the log, a short append that arrives late could remove the entries of a newer append.
   */
  appendAfter(
    previous: Position.Position,
    entries: ReadonlyArray<Entry.Entry>
  ): LogIndex | undefined {
    if (!this.matches(previous)) return undefined
    entries.forEach((entry, offset) => {
      invariant(entry.index === previous.index + 1 + offset, "an append has no gaps")
    })
    const firstNewOffset = entries.findIndex((entry) => !this.matches(entry))
    if (firstNewOffset >= 0) this.append(entries.slice(firstNewOffset))
    return Position.plus(previous.index, entries.length)
  }

  /**
   * After a rejected append, finds the last entry at which this log might still match the peer's log. Up to
   * `other.index`, the peer's entries have no term above `other.term`. So the search goes backwards from
   * `other.index`, and skips this log's entries with a higher term. If the search reaches a compacted entry,
   * the result is that entry's index with term 0, which stands for an unknown term. Both the leader and the
   * follower run this search, so each retry can skip whole terms.
   */
  lastAgreement(other: Position.Position): Position.Position {
    for (let index = other.index; index > 0; index = Position.before(index)) {
      const term = this.term(index)
      if (term === undefined) return { term: Position.noTerm, index }
      if (term <= other.term) return { term, index }
    }
    return { term: Position.noTerm, index: Position.noIndex }
  }

  /** Raises the commit index. A lower index is ignored. */
  commitThrough(index: LogIndex): void {
    if (index <= this.committedIndex) return
    invariant(index <= this.lastIndex, "committed entries are in the log: has the log been lost?")
    this.committedIndex = index
  }

  /** The entries that the driver has yet to write. */
  get toPersist(): ReadonlyArray<Entry.Entry> {
    return this.tail.slice()
  }

  get hasToPersist(): boolean {
    return this.tail.length > 0
  }

  /**
   * Records that the entries up to `position` have been written to the store. Does nothing if a new leader
   * replaced the entry at `position` during the write, because the replacement is not stored yet.
   */
  persistedThrough(position: Position.Position): void {
    const { index } = position
    if (index < this.tailFrom || !this.matches(position)) return
    this.tail = this.tail.slice(index + 1 - this.tailFrom)
    this.tailFrom = Position.after(index)
  }

  /**
   * Replaces the whole log with the snapshot, in memory only. The driver then installs the snapshot on disk.
   */
  restore(snapshot: Snapshot): void {
    invariant(snapshot.index > this.committedIndex, "a snapshot is above the commit index")
    this.tail = []
    this.tailFrom = Position.after(snapshot.index)
    this.committedIndex = snapshot.index
    this.snapshotToInstall = snapshot
  }

  get toInstall(): Snapshot | undefined {
    return this.snapshotToInstall
  }

  snapshotInstalled(index: LogIndex): void {
    if (this.snapshotToInstall?.index === index) this.snapshotToInstall = undefined
  }

  get hasToApply(): boolean {
    return this.snapshotToInstall === undefined && this.appliedIndex < this.committedIndex
  }

  /** Returns the next committed entries in order, or none while a snapshot waits to be installed. */
  toApply(bytesMax: number): ReadonlyArray<Entry.Entry> {
    if (!this.hasToApply) return []
    const entries = this.slice(
      Position.after(this.appliedIndex),
      Position.after(this.committedIndex),
      bytesMax
    )
    invariant(entries !== undefined, "an entry is compacted only after it was applied")
    return entries
  }

  appliedThrough(index: LogIndex): void {
    invariant(index >= this.appliedIndex, "entries are applied once and in order")
    invariant(index <= this.committedIndex, "only committed entries are applied")
    this.appliedIndex = index
  }

  private tailSlice(from: LogIndex, until: LogIndex): ReadonlyArray<Entry.Entry> {
    return this.tail.slice(from - this.tailFrom, until - this.tailFrom)
  }

  private extendFromTail(
    stored: ReadonlyArray<Entry.Entry>,
    until: LogIndex,
    bytesMax: number
  ): ReadonlyArray<Entry.Entry> {
    const remainingBytes = bytesMax - Entry.totalBytesOf(stored)
    const rest = Entry.prefixWithin(this.tailSlice(this.tailFrom, until), remainingBytes)
    return Entry.totalBytesOf(rest) > remainingBytes ? stored : [...stored, ...rest]
  }
}
