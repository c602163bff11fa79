/**
 * A log in a database as the process that leads it has it: all that the log begins with is in memory, and
 * whatever is written goes there first (SPEC §25).
 *
 * It is a backend of `LogEnvironment`, as LMDB is, so that a log on it holds what any other does. What must
 * never happen: something in memory that the database does not have; a log that is led by a process that has
 * not read all of it. Proof: `test/layers/node/SharedNode.test.ts`.
 */
import * as Deferred from "effect/Deferred"
import * as Effect from "effect/Effect"
import * as Result from "effect/Result"
import * as Semaphore from "effect/Semaphore"
import {
  type SharedLogFenced,
  SharedLogMoving,
  type SharedLogRolledBack,
  type SharedLogTrimmed,
  type SharedLogUnavailable
} from "../../domain/database-log/Errors.ts"
import { nextTerm, nextTermBytes } from "../../domain/database-log/NextTerm.ts"
import type { GroupId, LogIndex, StateGeneration, Term } from "../../domain/Ids.ts"
import { invariant } from "../../domain/Invariant.ts"
import * as Limits from "../../domain/Limits.ts"
import * as EntryRecord from "../../domain/log/EntryRecord.ts"
import { LogWriteFailure } from "../../domain/log/Errors.ts"
import * as HardStateRecord from "../../domain/log/HardStateRecord.ts"
import * as SnapshotPointerRecord from "../../domain/log/SnapshotPointerRecord.ts"
import * as Entry from "../../domain/raft/Entry.ts"
import * as Position from "../../domain/raft/Position.ts"
import {
  type Head,
  idleMillis,
  type Lead,
  moving,
  SharedLog,
  type Snapshot
} from "../../services/database-log/SharedLog.ts"
import { Csprng } from "../../services/node/Csprng.ts"
import * as LogBeginning from "../storage/LogBeginning.ts"
import type { LogChanges, LogTables, RecordName } from "../storage/LogEnvironment.ts"
import { patiently, untilClosed } from "./Patience.ts"
import { isSameLead, isSamePosition } from "./Rules.ts"

/** Why a log in a database is not opened. */
export type OpenFailure =
  | LogWriteFailure
  | SharedLogFenced
  | SharedLogMoving
  | SharedLogRolledBack
  | SharedLogTrimmed
  | SharedLogUnavailable

export type Needs = Csprng | SharedLog

const pageBytes = 4 * Limits.mebibyte

/** Leads from now on, whoever did before. */
const begin = Effect.fnUntraced(function* () {
  const shared = yield* SharedLog
  const csprng = yield* Csprng
  const leader = csprng.bytes(16).toString("hex")
  const { last, lead: before } = yield* patiently(shared, shared.head)
  const newest = Math.max(before.term, last.term) as Term
  const term = nextTerm(newest, csprng.bytes(nextTermBytes))
  const own: Lead = { term, leader }
  return { own, head: yield* patiently(shared, shared.lead(own)) }
})

/** Every entry that is there, as it is stored. */
const entriesOf = Effect.fnUntraced(function* (
  groupId: GroupId,
  own: Lead,
  { last, trimmed }: Head
) {
  const shared = yield* SharedLog
  const entries = new Map<LogIndex, Buffer>()
  let after: Position.Position = trimmed
  while (after.index < last.index) {
    const page = yield* patiently(shared, shared.read({ after, bytesMax: pageBytes }))
    if (!isSameLead(page.head.lead, own)) yield* patiently(shared, shared.lead(own))
    for (const entry of page.entries) entries.set(entry.index, EntryRecord.encode(groupId, entry))
    const newest = page.entries.at(-1)
    invariant(newest !== undefined, "a log has entries up to its last one")
    after = { term: newest.term, index: newest.index }
  }
  return entries
})

interface Options {
  /** Has the log of a directory on this machine been moved here, by that local record? */
  readonly isOfDirectory: (local: Uint8Array | undefined) => boolean
  readonly groupId: GroupId
  /** Of the state on this machine, which is nothing to the next one. */
  readonly generation: () => StateGeneration
}

/** Mutable: one for each opening. */
export class LedLog {
  readonly failure = Deferred.makeUnsafe<never, LogWriteFailure>()
  private readonly shared: SharedLog["Service"]
  private readonly options: Options
  private readonly entries: Map<LogIndex, Buffer>
  private readonly records: Map<string, Uint8Array>
  /** The last entry in the newest snapshot that this process has kept. */
  private keptIndex: number = Position.noIndex
  /** Go with the next commit. */
  private held = new Map<string, Buffer>()
  private readonly alone = Semaphore.makeUnsafe(1).withPermits(1)
  private readonly closing = Deferred.makeUnsafe<void>()
  private bytes = 0
  private own: Lead
  private commits = 0
  private last: Position.Position

  constructor(
    options: Options,
    opened: {
      readonly shared: SharedLog["Service"]
      readonly own: Lead
      readonly last: Position.Position
      readonly entries: Map<LogIndex, Buffer>
      readonly records: ReadonlyMap<string, Uint8Array>
    }
  ) {
    this.options = options
    this.shared = opened.shared
    this.own = opened.own
    this.last = opened.last
    this.entries = opened.entries
    this.records = new Map(opened.records)
    for (const record of opened.entries.values()) this.bytes += record.length
  }

  /** The node closes, so calls to the database get only one more second. */
  readonly giveUp: Effect.Effect<void> = Effect.asVoid(Deferred.succeed(this.closing, undefined))

  get lastIndex(): LogIndex {
    return this.last.index
  }

  /** Keeps a snapshot beside the log, which may forget what is in it from then on. */
  keep(snapshot: Snapshot<never>): Effect.Effect<void, LogWriteFailure> {
    const keeping = Effect.suspend(() => this.shared.saveSnapshot(this.own, snapshot))
    return Effect.map(this.asLeader("keep a snapshot", keeping), () => {
      this.keptIndex = Math.max(this.keptIndex, snapshot.at.index)
    })
  }

  /** The log is whole: others may open it. */
  readonly finish: Effect.Effect<void, LogWriteFailure> = Effect.suspend(() =>
    this.alone(this.append("finish the move", [], [], new Map([[moving, new Uint8Array()]])))
  )

  /** Has the database what a state has seen, and all that follows? */
  confirm(after: Position.Position): ReturnType<SharedLog["Service"]["read"]> {
    return patiently(this.shared, this.shared.read({ after, bytesMax: 0 }))
  }

  /** Runs what only the leader may do; any failure of it is one for good. */
  asLeader<A>(
    operation: string,
    work: Effect.Effect<A, SharedLogFenced | SharedLogRolledBack | SharedLogUnavailable>
  ): Effect.Effect<A, LogWriteFailure> {
    // A failed append may have committed. Another append with its number would pass for its repeat.
    return Effect.suspend(() =>
      Deferred.isDoneUnsafe(this.failure)
        ? Deferred.await(this.failure)
        : this.orStop(operation, untilClosed(this.shared, work, this.closing))
    )
  }

  private orStop<A>(operation: string, work: Effect.Effect<A, unknown>) {
    return work.pipe(
      Effect.mapError((cause) => new LogWriteFailure({ operation, cause })),
      Effect.tapError((failure) => Deferred.fail(this.failure, failure))
    )
  }

  /** Waits for the next periodic read of the head; false if it shows the log as this process has it. */
  readonly needsCheck: Effect.Effect<boolean, LogWriteFailure> = Effect.suspend(() => {
    const { nextHead } = this.shared
    if (nextHead === undefined) return Effect.as(Effect.sleep(idleMillis), true)
    return Effect.map(
      this.orStop("look who leads", patiently(this.shared, nextHead)),
      ({ last, lead }) => !isSameLead(lead, this.own) || !isSamePosition(last, this.last)
    )
  })

  /** The database says that this process leads, and has all that it was told. */
  readonly check: Effect.Effect<void, LogWriteFailure> = Effect.suspend(() => {
    const { own } = this
    return this.asLeader(
      "look who leads",
      Effect.catchTag(this.shared.confirm(own, this.last), "SharedLogFenced", (fenced) =>
        // It may have been this one itself, in a later term.
        own === this.own && fenced.leader !== own.leader
          ? Effect.fail(fenced)
          : this.alone(Effect.suspend(() => this.shared.confirm(this.own, this.last)))
      )
    )
  })

  readonly tables: LogTables = {
    entry: (index) => copyOf(this.entries.get(index)),
    extent: () => {
      const count = this.entries.size
      if (count === 0) return undefined
      const last = this.last.index
      return { first: (last - count + 1) as LogIndex, last, count, bytes: this.bytes }
    },
    record: (name) => {
      const record = this.records.get(name)
      return record && this.ofThisOpening(name, Buffer.from(record))
    },
    commit: (changes) => this.alone(Effect.suspend(() => this.commit(changes))),
    // What a database keeps of rows that are gone is not this log's to say.
    writeAnew: (recordOf) =>
      Effect.suspend(() => {
        const record = { name: "writtenAnew", record: recordOf() } as const
        return this.tables.commit(LogBeginning.changesOf("write anew", undefined, [record]))
      })
  }

  /** This process campaigns for the term that it leads, and no other has a state of this generation. */
  private ofThisOpening(name: RecordName, record: Buffer): Buffer {
    const { generation, groupId } = this.options
    if (name === "hardState") {
      const stored = Result.getOrThrow(HardStateRecord.decode(groupId, record))
      if (stored.term >= this.own.term) return record
      const term = (this.own.term - 1) as Term
      return HardStateRecord.encode(groupId, { ...stored, term, vote: undefined })
    }
    if (name !== "snapshotPointer") return record
    const pointer = Result.getOrThrow(SnapshotPointerRecord.decode(groupId, record))
    return SnapshotPointerRecord.encode(groupId, { ...pointer, generation: generation() })
  }

  private commit(changes: LogChanges): Effect.Effect<void, LogWriteFailure> {
    const { operation, records, remove } = changes
    const isBeginning = remove === undefined || remove.until <= this.last.index + 1
    invariant(
      isBeginning && (remove === undefined || changes.entries.length === 0),
      "a log that one process leads is never overwritten"
    )
    const isNothingElse = changes.entries.length === 0 && remove === undefined
    if (isNothingElse && records.every(({ name }) => isHeld(name))) {
      for (const { name, record } of records) {
        this.records.set(name, record)
        this.held.set(name, record)
      }
      return Effect.void
    }
    return Effect.gen({ self: this }, function* () {
      const term = this.termOf(records)
      if (term > this.own.term) yield* this.leadOn(term)
      // A log that has just been moved here may forget what no snapshot has yet: then the database keeps it.
      const isKept = remove === undefined || remove.until <= this.keptIndex + 1
      for (const [at, portion] of isKept ? portionsOf(changes).entries() : []) {
        yield* this.append(operation, portion, at === 0 ? records : [])
      }
      if (remove === undefined) return
      for (let index = remove.from; index < remove.until; index++) this.forget(index)
      if (!isKept) return
      yield* this.asLeader(operation, this.shared.trim(this.own, (remove.until - 1) as LogIndex))
    })
  }

  /** The core has campaigned once more. */
  private leadOn(term: Term): Effect.Effect<void, LogWriteFailure> {
    const next: Lead = { ...this.own, term }
    return Effect.map(this.asLeader("lead", this.shared.lead(next)), () => {
      this.own = next
      this.commits = 0
    })
  }

  private termOf(records: LogChanges["records"]): Term {
    const found = records.find(({ name }) => name === "hardState")
    if (found === undefined) return this.own.term
    return Result.getOrThrow(HardStateRecord.decode(this.options.groupId, found.record)).term
  }

  private append(
    operation: string,
    stored: LogChanges["entries"],
    records: LogChanges["records"],
    marks: ReadonlyMap<string, Uint8Array> = new Map()
  ): Effect.Effect<void, LogWriteFailure> {
    const entries = stored.map(({ index, record }) =>
      Result.getOrThrow(EntryRecord.decode(this.options.groupId, index, record))
    )
    const named = new Map<string, Uint8Array>([...this.held, ...marks])
    for (const { name, record } of records) {
      if (name !== "hardState" || this.isOtherVote(record)) named.set(name, record)
    }
    const { last: after, own } = this
    const commit = this.commits + 1
    const append = this.shared.append({ lead: own, commit, after, entries, records: named })
    return Effect.map(this.asLeader(operation, append), () => {
      this.commits = commit
      this.held = new Map()
      const last = entries.at(-1)
      if (last !== undefined) this.last = { term: last.term, index: last.index }
      for (const { index, record } of stored) this.entries.set(index, record)
      for (const [name, record] of named) this.records.set(name, record)
      this.bytes += bytesOf(stored)
    })
  }

  /** What a database has is committed, so a commit index alone is not worth a row. */
  private isOtherVote(record: Buffer): boolean {
    const known = this.records.get("hardState")
    if (known === undefined) return true
    const [before, now] = [known, record].map((each) =>
      Result.getOrThrow(HardStateRecord.decode(this.options.groupId, each))
    )
    return before?.term !== now?.term || before?.vote !== now?.vote
  }

  private forget(index: LogIndex): void {
    this.bytes -= this.entries.get(index)?.length ?? 0
    this.entries.delete(index)
  }
}

/**
 * What a node knows of itself binds it by what it writes then, and nobody hears of that before the commit
 * that has both. So an opening costs fewer commits.
 */
const isHeld = (name: RecordName): boolean => name === "local" || name === "formatVersion"

const bytesOf = (stored: ReadonlyArray<{ readonly record: Buffer }>): number =>
  stored.reduce((bytes, { record }) => bytes + record.length, 0)

/**
 * As much of a write as one commit of the database may have. The records go with the first: a term that is
 * stored without all of its entries is that of a leader that had proposed less.
 */
function portionsOf({ entries, records }: LogChanges): ReadonlyArray<LogChanges["entries"]> {
  const bytesMax = Limits.sharedCommitBytesMax - bytesOf(records)
  const portions: Array<LogChanges["entries"]> = []
  let from = 0
  let bytes = 0
  for (const [at, { record }] of entries.entries()) {
    bytes += Entry.overheadBytes + record.length
    if (bytes <= bytesMax || at === from) continue
    portions.push(entries.slice(from, at))
    from = at
    bytes = Entry.overheadBytes + record.length
  }
  return [...portions, entries.slice(from)]
}

const copyOf = (bytes: Buffer | undefined): Buffer | undefined => bytes && Buffer.from(bytes)

/**
 * Leads a log that is to begin after that position, and has nothing yet. It is not opened by anybody before
 * it is finished, and begins anew as often as it takes.
 */
export const beginAfter = Effect.fnUntraced(function* (options: Options, after: Position.Position) {
  const shared = yield* SharedLog
  const { own } = yield* begin()
  yield* patiently(shared, shared.begin(own, after))
  return new LedLog(options, { shared, own, last: after, entries: new Map(), records: new Map() })
})

/** Leads the log, and reads all of it. */
export const open = Effect.fnUntraced(function* (options: Options) {
  const shared = yield* SharedLog
  const { head, own } = yield* begin()
  const entries = yield* entriesOf(options.groupId, own, head)
  const records = yield* patiently(shared, shared.records)
  const log = new LedLog(options, { shared, own, last: head.last, entries, records })
  if ((records.get(moving)?.length ?? 0) === 0) return log
  // Whoever has moved it here had copied all of it before the log of the directory was given up.
  if (!options.isOfDirectory(records.get("local")))
    return yield* new SharedLogMoving({ leader: own.leader })
  yield* log.finish
  return log
})
