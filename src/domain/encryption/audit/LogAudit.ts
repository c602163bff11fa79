/**
 * Inspects every entry that the log holds when the audit begins, one page at a time (SPEC §11, §18).
 *
 * The log keeps changing during the audit. The audit skips entries that compaction deletes before they are
 * inspected. It also skips entries that are appended after the audit begins. Once the cutover has happened,
 * these new entries are all sealed, so the audit misses no plaintext entry that remains in the log.
 * Proof: `test/domain/encryption/audit/LogAudit.test.ts`.
 */

import type { LogIndex } from "../../Ids.ts"
import type * as ReplicatedState from "../../replication/apply/ReplicatedState.ts"
import { LogCorrupted } from "../../replication/log/Errors.ts"
import * as Payload from "../../replication/log/Payload.ts"
import * as ProposalEnvelope from "../../replication/log/ProposalEnvelope.ts"
import type { Entry } from "../../replication/raft/Entry.ts"
import type { LogReader } from "../../replication/raft/LogReader.ts"
import * as Position from "../../replication/raft/Position.ts"
import { EntrySealing, keyIdOf } from "./EntrySealing.ts"
import { SealCounter } from "./SealCount.ts"

/**
 * Returns true for a command that changes data keys or the cluster's level. Such a command has no user data.
 */
const isClusterCommand = ({ data }: Entry): boolean => {
  const [opcode] = ProposalEnvelope.bodyOf(data) ?? []
  return opcode !== undefined && Payload.clusterOpcodes.includes(opcode)
}

/** The size of one read from the log. */
const pageBytesMax = 256 * 1024

type Log = Pick<LogReader, "entries" | "firstIndex" | "lastIndex">

/** Counts log entries. Add them in the order of the log. */
export class EntryCounter extends SealCounter {
  private readonly sealing: EntrySealing

  constructor(state: ReplicatedState.ReplicatedState) {
    super(state.sidecar, "raft")
    this.sealing = new EntrySealing(state)
  }

  add(entry: Entry): void {
    const isSealed = this.sealing.passed(entry)
    const isNew = entry.index > this.sealing.appliedIndex
    if (isSealed) this.sealedUnder(keyIdOf(entry), isNew)
    else if (entry.kind === "normal" && !isClusterCommand(entry)) this.clear()
  }
}

/** One audit of the log. Mutable: call `next` until `isComplete`, then read the counts. */
export class LogAudit {
  readonly entries: EntryCounter
  /** The log's first and last index when the audit began. */
  readonly first: LogIndex
  readonly last: LogIndex
  private readonly log: Log
  private from: LogIndex

  constructor(log: Log, state: ReplicatedState.ReplicatedState) {
    this.log = log
    this.entries = new EntryCounter(state)
    this.first = log.firstIndex()
    this.last = log.lastIndex()
    this.from = this.first
  }

  get isComplete(): boolean {
    const last = Position.smaller(this.last, this.log.lastIndex())
    return Position.larger(this.from, this.log.firstIndex()) > last
  }

  /** The number of entries that the audit has processed. */
  get seenCount(): number {
    return this.from - this.first
  }

  /** Inspects the next page. */
  next(): void {
    if (this.isComplete) return
    this.from = Position.larger(this.from, this.log.firstIndex())
    const until = Position.after(Position.smaller(this.last, this.log.lastIndex()))
    const entries = this.readPage(until)
    for (const entry of entries) this.entries.add(entry)
    if (entries.length === 0) this.entries.unreadable()
    this.from = Position.plus(this.from, Math.max(1, entries.length))
  }

  /**
   * Reads a page of entries, and stops before the first damaged entry. If the very first entry is damaged,
   * the page is empty.
   */
  private readPage(until: LogIndex): ReadonlyArray<Entry> {
    if (this.from === until) return []
    try {
      return this.log.entries(this.from, until, pageBytesMax)
    } catch (error) {
      if (!(error instanceof LogCorrupted)) throw error
      return this.readPage(error.index as LogIndex)
    }
  }
}
