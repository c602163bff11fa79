/**
 * The database of `SharedLogMemory`: the logs in it, and what a test does to it.
 *
 * It outlives the layers over it, so that the processes of one test share it. A test loses one of their
 * writes or its answer (`nextWriteFault`), lets the database be silent (`fallSilent`, `answerAgain`), and
 * takes it back to an earlier moment (`moment`, `returnTo`), as a backup or a standby that was behind does.
 * Deterministic: no time and no chance of its own. The other methods are the layer's.
 * Proof: `test/layers/database-log/SharedLogMemory.test.ts`.
 */
import type { LogIndex } from "../../domain/Ids.ts"
import type { Entry } from "../../domain/raft/Entry.ts"
import type * as Position from "../../domain/raft/Position.ts"
import type { Head } from "../../services/database-log/SharedLog.ts"
import { newHead } from "./Rules.ts"

/** One log as it is between two commits; none of it ever changes. */
export interface StoredLog {
  readonly head: Head
  /** Appends of the lead. */
  readonly commits: number
  /** From the first one after `head.trimmed` on; see {@link StoredEntries}. */
  readonly entries: StoredEntries
  readonly records: ReadonlyMap<string, Uint8Array>
  readonly snapshot: StoredSnapshot | undefined
}

export interface StoredSnapshot {
  readonly at: Position.Position
  readonly pieces: ReadonlyArray<Uint8Array>
}

/** A stretch of a list that only grows, so that an append copies nothing and a moment keeps what it had. */
export class StoredEntries {
  private readonly list: Array<Entry>
  private readonly from: number
  private readonly until: number

  constructor(list: Array<Entry> = [], from = 0, until = list.length) {
    this.list = list
    this.from = from
    this.until = until
  }

  at(index: LogIndex): Entry | undefined {
    const first = this.list[this.from]
    if (first === undefined || this.from === this.until || index < first.index) return undefined
    const place = this.from + index - first.index
    return place < this.until ? this.list[place] : undefined
  }

  /** Up to `count` of them, from that index on. */
  slice(index: LogIndex, count: number): ReadonlyArray<Entry> {
    const first = this.list[this.from]
    if (first === undefined || this.from === this.until) return []
    const place = this.from + index - first.index
    return this.list.slice(place, Math.min(place + count, this.until))
  }

  with(entries: ReadonlyArray<Entry>): StoredEntries {
    // After a return to an earlier moment the list goes on otherwise: then this is another list.
    const isOwn = this.until === this.list.length
    const list = isOwn ? this.list : this.list.slice(this.from, this.until)
    for (const entry of entries) list.push(entry)
    return new StoredEntries(list, isOwn ? this.from : 0)
  }

  /** What is trimmed is forgotten with the list, once nothing else is in it. */
  after(index: LogIndex): StoredEntries {
    const first = this.list[this.from]
    if (first === undefined || index < first.index) return this
    const from = Math.min(this.from + index - first.index + 1, this.until)
    return 2 * from > this.until
      ? new StoredEntries(this.list.slice(from, this.until))
      : new StoredEntries(this.list, from, this.until)
  }
}

const newLog: StoredLog = {
  head: newHead,
  commits: 0,
  entries: new StoredEntries(),
  records: new Map(),
  snapshot: undefined
}

/** All logs as they were once. */
export type Moment = ReadonlyMap<string, StoredLog>

export class MemoryDatabase {
  private logs = new Map<string, StoredLog>()
  private waiting: Array<() => void> = []
  private isSilent = false
  /** Goes up whenever a reader may find something new. */
  private changes = 0
  /** What happens to the next write: it counts and is not answered, or it does not even count. */
  nextWriteFault: "answerLost" | "writeLost" | undefined = undefined

  /** Nothing is answered, and nothing written, until {@link answerAgain}. */
  fallSilent(): void {
    this.isSilent = true
  }

  answerAgain(): void {
    this.isSilent = false
    this.changed()
  }

  moment(): Moment {
    return new Map(this.logs)
  }

  returnTo(moment: Moment): void {
    this.logs = new Map(moment)
    this.changed()
  }

  /** Throws if it does not answer. */
  read(log: string): StoredLog {
    if (this.isSilent) throw new Error("the database is silent")
    return this.logs.get(log) ?? newLog
  }

  /** One commit; throws if there is no answer, whether it counts or not. */
  write(log: string, changed: StoredLog): void {
    const fault = this.nextWriteFault
    this.nextWriteFault = undefined
    if (fault === "writeLost") throw new Error("the write was lost")
    this.logs.set(log, changed)
    this.changed()
    if (fault === "answerLost") throw new Error("the answer was lost")
  }

  get version(): number {
    return this.changes
  }

  /** Calls back as soon as something has changed since that version; returns how to wait no longer. */
  onChange(version: number, callback: () => void): () => void {
    if (version !== this.changes) {
      callback()
      return () => {}
    }
    this.waiting.push(callback)
    return () => {
      this.waiting = this.waiting.filter((waiting) => waiting !== callback)
    }
  }

  private changed(): void {
    this.changes += 1
    const { waiting } = this
    this.waiting = []
    for (const callback of waiting) callback()
  }
}
