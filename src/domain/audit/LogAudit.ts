/**
 * Looks at every entry that a log has when the audit begins, a page at a time (SPEC §11, §18).
 *
 * The log lives on meanwhile: entries that it forgets before they are looked at are gone, and those that come
 * are sealed if the log is cut over. What must never happen: an entry in clear that stays and is not
 * counted. Proof: `test/domain/audit/LogAudit.test.ts`.
 */
import type * as ReplicatedState from "../apply/ReplicatedState.ts"
import type { LogIndex } from "../Ids.ts"
import { LogCorrupted } from "../log/Errors.ts"
import * as Payload from "../log/Payload.ts"
import * as ProposalEnvelope from "../log/ProposalEnvelope.ts"
import type { Entry } from "../raft/Entry.ts"
import type { LogReader } from "../raft/LogReader.ts"
import * as Position from "../raft/Position.ts"
import { EntrySealing, keyIdOf } from "./EntrySealing.ts"
import { SealCounter } from "./SealCount.ts"

/** Is it about keys and levels? Such an entry has nothing of a user in it. */
const isOfCluster = ({ data }: Entry): boolean => {
  const [opcode] = ProposalEnvelope.bodyOf(data) ?? []
  return opcode !== undefined && Payload.clusterOpcodes.includes(opcode)
}

/** Of one read of the log. */
const pageBytesMax = 256 * 1024

type Log = Pick<LogReader, "entries" | "firstIndex" | "lastIndex">

/** Mutable: what was found so far. */
export class LogAudit {
  readonly entries: SealCounter
  /** What the log had when it was begun. */
  readonly first: LogIndex
  readonly last: LogIndex
  private readonly log: Log
  private readonly sealing: EntrySealing
  private from: LogIndex

  constructor(log: Log, state: ReplicatedState.ReplicatedState) {
    this.log = log
    this.entries = new SealCounter(state.sidecar, "raft")
    this.sealing = new EntrySealing(state)
    this.first = log.firstIndex()
    this.last = log.lastIndex()
    this.from = this.first
  }

  get isComplete(): boolean {
    const last = Position.smaller(this.last, this.log.lastIndex())
    return Position.larger(this.from, this.log.firstIndex()) > last
  }

  /** Entries that it has come by. */
  get seenCount(): number {
    return this.from - this.first
  }

  /** Looks at one page more. */
  next(): void {
    if (this.isComplete) return
    this.from = Position.larger(this.from, this.log.firstIndex())
    const until = Position.after(Position.smaller(this.last, this.log.lastIndex()))
    const entries = this.readable(until)
    for (const entry of entries) this.add(entry)
    if (entries.length === 0) this.entries.unreadable()
    this.from = Position.plus(this.from, Math.max(1, entries.length))
  }

  private add(entry: Entry): void {
    const isSealed = this.sealing.passed(entry)
    const isNew = entry.index > this.sealing.appliedIndex
    if (isSealed) this.entries.sealedUnder(keyIdOf(entry), isNew)
    else if (entry.kind === "normal" && !isOfCluster(entry)) this.entries.clear()
  }

  /** Those in front of the next damaged one: none if that is the next. */
  private readable(until: LogIndex): ReadonlyArray<Entry> {
    if (this.from === until) return []
    try {
      return this.log.entries(this.from, until, pageBytesMax)
    } catch (error) {
      if (!(error instanceof LogCorrupted)) throw error
      return this.readable(error.index as LogIndex)
    }
  }
}
