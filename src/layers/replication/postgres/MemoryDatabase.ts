/**
 * The in-memory database behind `SharedLogMemory`, with fault injection for tests.
 *
 * The database outlives the layers that use it, so the processes of one test can share the database. It is
 * deterministic: it uses neither time nor randomness.
 *
 * A test can simulate these faults:
 * - a lost write or a lost response (`nextWriteFault`);
 * - an outage (`fallSilent`, `answerAgain`);
 * - a restore or a lagging standby (`moment`, `returnTo`).
 *
 * The other methods are for `SharedLogMemory`.
 * Proof: `test/layers/replication/postgres/SharedLogMemory.test.ts`.
 */
import type { LogIndex } from "../../../domain/Ids.ts"
import type { Entry } from "../../../domain/replication/raft/Entry.ts"
import type * as Position from "../../../domain/replication/raft/Position.ts"
import type { Head } from "../../../services/replication/SharedLog.ts"
import { newHead } from "./Rules.ts"

/** The immutable state of one log between two commits. */
export interface StoredLog {
  /** The leader of the log, and the positions at which the log begins and ends. */
  readonly head: Head
  /** The number of appends that the current leader has made in its term. */
  readonly commits: number
  /** The entries after `head.trimmed`. */
  readonly entries: StoredEntries
  /** The latest version of each record, by name. */
  readonly records: ReadonlyMap<string, Uint8Array>
  /** The newest complete snapshot, if there is one. */
  readonly snapshot: StoredSnapshot | undefined
}

export interface StoredSnapshot {
  readonly at: Position.Position
  readonly pieces: ReadonlyArray<Uint8Array>
}

/**
 * An immutable view of part of a shared, append-only list. Appending creates a new view without copying the
 * list, and earlier views stay valid.
 */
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
    const offset = this.from + index - first.index
    return offset < this.until ? this.list[offset] : undefined
  }

  /** Returns up to `count` entries, starting at `index`. */
  slice(index: LogIndex, count: number): ReadonlyArray<Entry> {
    const first = this.list[this.from]
    if (first === undefined || this.from === this.until) return []
    const offset = this.from + index - first.index
    return this.list.slice(offset, Math.min(offset + count, this.until))
  }

  with(entries: ReadonlyArray<Entry>): StoredEntries {
    // After a rollback, the shared list can extend past the end of this view. If so, append to a copy.
    const isOwn = this.until === this.list.length
    const list = isOwn ? this.list : this.list.slice(this.from, this.until)
    for (const entry of entries) list.push(entry)
    return new StoredEntries(list, isOwn ? this.from : 0)
  }

  /**
   * Returns a view of the entries after `index`. If that view covers less than half of the shared list, its
   * entries are copied to a new list, so that the old list can be freed.
   */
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

/** The state of all logs at one point in time. */
export type Moment = ReadonlyMap<string, StoredLog>

/**
 * An in-memory database for tests, to pass to `SharedLogMemory.layer`. It outlives the nodes that use it.
 *
 * A test can lose a write ({@link nextWriteFault}), cause an outage ({@link fallSilent}), or simulate a
 * restore ({@link moment}, {@link returnTo}). The other methods are for `SharedLogMemory`.
 */
export class MemoryDatabase {
  private logs = new Map<string, StoredLog>()
  private waiting: Array<() => void> = []
  private isSilent = false
  /** The number of changes to the database so far. The end of an outage also counts as a change. */
  private changes = 0
  /**
   * Makes the next write throw: after its commit with `answerLost`, or before its commit with `writeLost`.
   */
  nextWriteFault: "answerLost" | "writeLost" | undefined = undefined

  /** Makes all reads and writes fail until {@link answerAgain}. */
  fallSilent(): void {
    this.isSilent = true
  }

  /** Ends the outage that {@link fallSilent} began. */
  answerAgain(): void {
    this.isSilent = false
    this.changed()
  }

  /** Captures the current state of all logs, like a backup. Pass the result to {@link returnTo}. */
  moment(): Moment {
    return new Map(this.logs)
  }

  /** Discards every write since `moment`, like a restore or a failover to a lagging standby. */
  returnTo(moment: Moment): void {
    this.logs = new Map(moment)
    this.changed()
  }

  /** Returns the state of a log. Throws during a simulated outage. */
  read(log: string): StoredLog {
    if (this.isSilent) throw new Error("the database is silent")
    return this.logs.get(log) ?? newLog
  }

  /** Commits the new state. An injected fault throws either before or after the commit. */
  write(log: string, newState: StoredLog): void {
    const fault = this.nextWriteFault
    this.nextWriteFault = undefined
    if (fault === "writeLost") throw new Error("the write was lost")
    this.logs.set(log, newState)
    this.changed()
    if (fault === "answerLost") throw new Error("the answer was lost")
  }

  /** A counter that increases with every change. Pass it to {@link onChange}. */
  get version(): number {
    return this.changes
  }

  /** Calls `callback` once anything has changed since `version`. Returns a function that cancels the wait. */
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
