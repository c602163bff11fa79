/**
 * The leader's view of a log in a database. An entry is cached in memory until it is applied. A write goes to
 * the database first and then to the cache (SPEC §25).
 *
 * This class takes the place of LMDB under `LogEnvironment`, so it stores the same records as a log on disk.
 * Every cached entry is also in the database. The replay loads the stored entries a page at a time.
 * Proof: `test/layers/node/SharedNode.test.ts`, `test/layers/replication/postgres/Opening.test.ts`.
 */
import * as Deferred from "effect/Deferred"
import * as Effect from "effect/Effect"
import * as Latch from "effect/Latch"
import * as Result from "effect/Result"
import * as Semaphore from "effect/Semaphore"
import * as Stream from "effect/Stream"
import type { GroupId, LogIndex, StateGeneration, Term } from "../../../domain/Ids.ts"
import { invariant } from "../../../domain/Invariant.ts"
import * as Limits from "../../../domain/Limits.ts"
import * as EntryRecord from "../../../domain/replication/log/EntryRecord.ts"
import { LogWriteFailure } from "../../../domain/replication/log/Errors.ts"
import * as HardStateRecord from "../../../domain/replication/log/HardStateRecord.ts"
import * as SnapshotPointerRecord from "../../../domain/replication/log/SnapshotPointerRecord.ts"
import {
  type SharedLogFenced,
  SharedLogInUse,
  SharedLogMoving,
  type SharedLogRolledBack,
  type SharedLogTrimmed,
  type SharedLogUnavailable
} from "../../../domain/replication/postgres/Errors.ts"
import { nextTerm, nextTermBytes } from "../../../domain/replication/postgres/NextTerm.ts"
import * as Entry from "../../../domain/replication/raft/Entry.ts"
import * as Position from "../../../domain/replication/raft/Position.ts"
import { Csprng } from "../../../services/node/Csprng.ts"
import type { Inspection, ReadFailure } from "../../../services/replication/SharedLead.ts"
import {
  type Lead,
  moving,
  SharedLog,
  type Snapshot
} from "../../../services/replication/SharedLog.ts"
import * as RunningClock from "../../base/runtime/RunningClock.ts"
import * as LogPrefix from "../../storage/LogPrefix.ts"
import {
  bytesOf,
  type LogChanges,
  type LogTables,
  type RecordName
} from "../../storage/LogTables.ts"
import { retryWhileUnavailable, untilClosed } from "./CallDeadline.ts"
import { EntryCache } from "./EntryCache.ts"
import * as LeaderReads from "./LeaderReads.ts"
import { isSameLead, isSamePosition, mayBegin, newHead } from "./Rules.ts"

/** The errors of opening a log in a database. */
export type OpenFailure =
  | LogWriteFailure
  | SharedLogFenced
  | SharedLogMoving
  | SharedLogRolledBack
  | SharedLogTrimmed
  | SharedLogUnavailable

export type Needs = Csprng | SharedLog

/** A node serves during an audit, and decoding a page holds its thread. */
const auditPageBytes = Limits.mebibyte

/**
 * Makes this process the leader of the log, in a term above `ownTerm`. The database then rejects the previous
 * leader's writes.
 */
const begin = Effect.fnUntraced(function* (ownTerm: Term) {
  const shared = yield* SharedLog
  const csprng = yield* Csprng
  const leader = csprng.bytes(16).toString("hex")
  const { last, lead: previousLead } = yield* retryWhileUnavailable(shared, shared.head)
  const newest = Math.max(previousLead.term, last.term, ownTerm) as Term
  const term = nextTerm(newest, csprng.bytes(nextTermBytes))
  const own: Lead = { term, leader }
  return { own, head: yield* retryWhileUnavailable(shared, shared.lead(own)) }
})

interface Options {
  /**
   * Returns true if the log was moved here from this node's directory. `local` is the log's `LocalRecord`.
   */
  readonly isOfDirectory: (local: Uint8Array | undefined) => boolean
  readonly groupId: GroupId
  /**
   * Returns the generation (directory number) of the local state. The generation recorded in the database may
   * belong to another machine.
   */
  readonly generation: () => StateGeneration
}

/** The leader's mutable view of the log. A new instance is created each time the log is opened. */
export class LeaderLog {
  readonly failure = Deferred.makeUnsafe<never, LogWriteFailure>()
  readonly replayFailure = Deferred.makeUnsafe<never, ReadFailure>()
  /** Opens once the entries that the opening found are applied. */
  readonly replayed = Latch.makeUnsafe(false)
  /** The size of the newest snapshot in the database. */
  snapshotBytes = 0
  private readonly shared: SharedLog["Service"]
  private readonly options: Options
  private readonly entries: EntryCache
  private readonly records: Map<string, Uint8Array>
  /** The highest index covered by any snapshot that this process has saved. */
  private keptIndex: number = Position.noIndex
  /** The records that are held back until the next commit; see `isDeferred`. */
  private deferredRecords = new Map<string, Buffer>()
  private readonly oneAtATime = Semaphore.makeUnsafe(1).withPermits(1)
  private readonly closing = Deferred.makeUnsafe<void>()
  /** For each append and confirmation that the database has not answered: how long it has waited. */
  private readonly waits = new Set<() => number>()
  private readonly openedAt: LogIndex
  private own: Lead
  private commits = 0
  private last: Position.Position

  constructor(
    options: Options,
    opened: {
      readonly shared: SharedLog["Service"]
      readonly own: Lead
      readonly last: Position.Position
      readonly entries: EntryCache
      readonly records: ReadonlyMap<string, Uint8Array>
    }
  ) {
    this.options = options
    this.shared = opened.shared
    this.own = opened.own
    this.last = opened.last
    this.openedAt = opened.last.index
    this.entries = opened.entries
    this.records = new Map(opened.records)
  }

  /** Gives each running or later `asLeader` call one more second to finish. Run this when the node closes. */
  readonly giveUp: Effect.Effect<void> = Effect.asVoid(Deferred.succeed(this.closing, undefined))

  get lastIndex(): LogIndex {
    return this.last.index
  }

  /** Frees the data of the entries up to and including `applied`. Only `inspect` can read them afterwards. */
  release(applied: LogIndex): void {
    this.entries.release(applied)
  }

  /**
   * Reads the database's entries in pages, from its own first entry, which can lie below the cache's. Skips
   * only entries that the database has trimmed. A failure does not stop the node.
   */
  inspect({
    through,
    visit
  }: Inspection): Effect.Effect<void, Exclude<ReadFailure, SharedLogTrimmed>> {
    return Effect.gen({ self: this }, function* () {
      let after = newHead.trimmed
      while (after.index < through) {
        const reading = { after, bytesMax: auditPageBytes, seen: this.last }
        after = yield* LeaderReads.page(this.shared, this.own, reading).pipe(
          Effect.tap(({ entries }) => visit(entries.filter(({ index }) => index <= through))),
          Effect.map(LeaderReads.endOf),
          Effect.catchTag("SharedLogTrimmed", ({ trimmed }) =>
            Effect.succeed(trimmed as Position.Position)
          )
        )
      }
    })
  }

  /** Saves a snapshot next to the log. The entries that it covers may then be trimmed. */
  keep(snapshot: Snapshot<never>): Effect.Effect<void, LogWriteFailure> {
    let size = 0
    const bytes = Stream.map(snapshot.bytes, (piece) => {
      size += piece.length
      return piece
    })
    const save = Effect.suspend(() => {
      size = 0
      return this.shared.saveSnapshot(this.own, { at: snapshot.at, bytes })
    })
    return Effect.map(this.asLeader("save a snapshot", save), () => {
      this.keptIndex = Math.max(this.keptIndex, snapshot.at.index)
      // The database does not read a snapshot that is no newer than the stored snapshot.
      if (size > 0) this.snapshotBytes = size
    })
  }

  /** Marks the log's move into the database as complete, so that other processes may open the log. */
  readonly finish: Effect.Effect<void, LogWriteFailure> = Effect.suspend(() =>
    this.oneAtATime(this.append("finish the move", [], [], new Map([[moving, new Uint8Array()]])))
  )

  /**
   * Checks that the database still has the entry at position `after`, and has trimmed no later entry. The
   * same read loads the next page, unless the next entry is in memory.
   */
  confirm(after: Position.Position): Effect.Effect<void, ReadFailure> {
    const isLacking = this.lacksEntryAfter(after)
    const reading = { after, bytesMax: isLacking ? LeaderReads.pageBytes : 0 }
    return Effect.map(LeaderReads.page(this.shared, this.own, reading), (page) => {
      if (!isLacking) return
      const records = LeaderReads.recordsOf(this.options.groupId, page)
      this.entries.setPage(Position.after(after.index), records)
    })
  }

  private lacksEntryAfter({ index }: Position.Position): boolean {
    const next = Position.after(index)
    return this.entries.term(next) !== undefined && !this.entries.isLoaded(next)
  }

  /** A failed read must fail the opening, and not halt the node. So the engine waits here for its end. */
  private load(applied: Position.Position): Effect.Effect<void> {
    if (this.lacksEntryAfter(applied)) {
      return this.confirm({ term: applied.term, index: applied.index }).pipe(
        LeaderReads.orFenced(this.shared, this.own, this.last),
        Effect.catchCause((cause) =>
          Effect.andThen(Deferred.failCause(this.replayFailure, cause), Effect.never)
        )
      )
    }
    if (applied.index >= this.openedAt) this.replayed.openUnsafe()
    return Effect.void
  }

  /** Runs an operation that only the leader may perform. After one failure, all later operations fail too. */
  asLeader<A>(
    operation: string,
    work: Effect.Effect<A, SharedLogFenced | SharedLogRolledBack | SharedLogUnavailable>
  ): Effect.Effect<A, LogWriteFailure> {
    // Never write after a failure. The failed append may have committed. The next append would reuse its
    // sequence number, so the database would ignore it as a duplicate.
    return Effect.suspend(() =>
      Deferred.isDoneUnsafe(this.failure)
        ? Deferred.await(this.failure)
        : this.orStop(operation, untilClosed(this.shared, work, this.closing))
    )
  }

  /** How long the oldest unanswered append or confirmation has waited, or 0. */
  waitMillis(): number {
    return this.waits.values().next().value?.() ?? 0
  }

  private timed<A, E>(call: Effect.Effect<A, E>): Effect.Effect<A, E> {
    return Effect.flatMap(RunningClock.now, (now) => {
      const startMillis = now()
      const wait = (): number => now() - startMillis
      return Effect.acquireUseRelease(
        Effect.sync(() => this.waits.add(wait)),
        () => call,
        () => Effect.sync(() => this.waits.delete(wait))
      )
    })
  }

  private orStop<A>(operation: string, work: Effect.Effect<A, unknown>) {
    return work.pipe(
      Effect.mapError((cause) => new LogWriteFailure({ operation, cause })),
      Effect.tapError((failure) => Deferred.fail(this.failure, failure))
    )
  }

  /**
   * Waits for the next periodic read of the log's head, and returns whether `check` must run. `check` can be
   * skipped if the head still shows this process as the leader and has the expected last entry.
   */
  readonly needsCheck: Effect.Effect<boolean, LogWriteFailure> = Effect.suspend(() => {
    const { nextHead } = this.shared
    return Effect.map(
      this.orStop("confirm leadership", retryWhileUnavailable(this.shared, nextHead)),
      ({ last, lead }) => !isSameLead(lead, this.own) || !isSamePosition(last, this.last)
    )
  })

  /** Confirms that this process is still the leader, and that the database has lost no acknowledged entry. */
  readonly check: Effect.Effect<void, LogWriteFailure> = Effect.suspend(() => {
    const { own } = this
    const confirmation = this.asLeader(
      "confirm leadership",
      Effect.catchTag(this.shared.confirm(own, this.last), "SharedLogFenced", (failure) =>
        // `SharedLogFenced` also occurs if this process raised its own term during the call. The process is
        // then still the leader, so check again.
        own === this.own && failure.leader !== own.leader
          ? Effect.fail(failure)
          : this.oneAtATime(Effect.suspend(() => this.shared.confirm(this.own, this.last)))
      )
    )
    return this.timed(confirmation)
  })

  readonly tables: LogTables = {
    entry: (index) => this.entries.entry(index),
    entryBytes: (index) => this.entries.entryBytes(index),
    term: (index) => this.entries.term(index),
    paging: {
      load: (applied) => this.load(applied),
      isLoaded: (index) => this.entries.isLoaded(index)
    },
    extent: () => this.entries.extent(),
    record: (name) => {
      const record = this.records.get(name)
      return record && this.adaptToOpening(name, Buffer.from(record))
    },
    commit: (changes) => this.oneAtATime(Effect.suspend(() => this.commit(changes))),
    // `Scrub.ts` has replaced the other rows. Sealog cannot erase deleted rows from the database's files.
    writeAnew: (recordOf) =>
      Effect.gen({ self: this }, function* () {
        const remove = this.shared.leftoverPieces?.remove(this.own) ?? Effect.void
        yield* this.asLeader("remove old pieces of snapshots", remove)
        const record = { name: "writtenAnew", record: recordOf() } as const
        yield* this.tables.commit(LogPrefix.changesOf("record a scrub", undefined, [record]))
      })
  }

  /**
   * Adjusts a record that another process may have written. If this process took over the log in term T, the
   * hard state is changed to term T - 1, so that Raft's next election is for term T. The snapshot pointer is
   * changed to refer to this machine's state directory (generation).
   *
   * Every stored entry is committed. Raft must know that, because it campaigns only once it has seen all
   * committed entries. So a process appends no entry before the replay has loaded the last page.
   */
  private adaptToOpening(name: RecordName, record: Buffer): Buffer {
    const { generation, groupId } = this.options
    if (name === "hardState") {
      const hardState = Result.getOrThrow(HardStateRecord.decode(groupId, record))
      if (hardState.term >= this.own.term) return record
      const term = (this.own.term - 1) as Term
      const commit = Position.larger(hardState.commit, this.last.index)
      return HardStateRecord.encode(groupId, { term, vote: undefined, commit })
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
      "the entries of a log in a database are never overwritten"
    )
    const hasOnlyRecords = changes.entries.length === 0 && remove === undefined
    if (hasOnlyRecords && records.every(({ name }) => isDeferred(name))) {
      for (const { name, record } of records) {
        this.records.set(name, record)
        this.deferredRecords.set(name, record)
      }
      return Effect.void
    }
    return Effect.gen({ self: this }, function* () {
      const term = this.termOf(records)
      if (term > this.own.term) yield* this.leadOn(term)
      // The database must keep every entry that the saved snapshot does not cover. Just after the log moves
      // into the database, `remove` can include such entries. The range is then removed only from the cache.
      const isCoveredBySnapshot = remove === undefined || remove.until <= this.keptIndex + 1
      for (const [at, batch] of isCoveredBySnapshot ? batchesOf(changes).entries() : []) {
        yield* this.append(operation, batch, at === 0 ? records : [])
      }
      if (remove === undefined) return
      // A move can have copied entries below `remove.from`.
      this.entries.remove(remove.until)
      if (!isCoveredBySnapshot) return
      yield* this.asLeader(operation, this.shared.trim(this.own, (remove.until - 1) as LogIndex))
    })
  }

  /** Stores this leader's new term in the database, after Raft has started another election. */
  private leadOn(term: Term): Effect.Effect<void, LogWriteFailure> {
    const next: Lead = { ...this.own, term }
    return Effect.map(this.asLeader("start a new term", this.shared.lead(next)), () => {
      this.own = next
      this.commits = 0
    })
  }

  private termOf(records: LogChanges["records"]): Term {
    const hardState = records.find(({ name }) => name === "hardState")
    if (hardState === undefined) return this.own.term
    return Result.getOrThrow(HardStateRecord.decode(this.options.groupId, hardState.record)).term
  }

  private append(
    operation: string,
    batch: LogChanges["entries"],
    records: LogChanges["records"],
    marks: ReadonlyMap<string, Uint8Array> = new Map()
  ): Effect.Effect<void, LogWriteFailure> {
    const entries = batch.map(({ index, record }) =>
      Result.getOrThrow(EntryRecord.decode(this.options.groupId, index, record))
    )
    const recordsByName = new Map<string, Uint8Array>([...this.deferredRecords, ...marks])
    for (const { name, record } of records) {
      if (name !== "hardState" || this.changesTermOrVote(record)) recordsByName.set(name, record)
    }
    const { last: after, own } = this
    const commit = this.commits + 1
    const append = this.shared.append({ lead: own, commit, after, entries, records: recordsByName })
    return Effect.map(this.timed(this.asLeader(operation, append)), () => {
      this.commits = commit
      this.deferredRecords = new Map()
      const last = entries.at(-1)
      if (last !== undefined) this.last = { term: last.term, index: last.index }
      for (const [at, entry] of entries.entries()) this.entries.add(entry, batch[at]!.record)
      for (const [name, record] of recordsByName) this.records.set(name, record)
    })
  }

  /**
   * Whether this hard state has a new term or vote. A new commit index alone is not worth a write, because
   * every entry in the database already counts as committed.
   */
  private changesTermOrVote(record: Buffer): boolean {
    const storedRecord = this.records.get("hardState")
    if (storedRecord === undefined) return true
    const [before, now] = [storedRecord, record].map((bytes) =>
      Result.getOrThrow(HardStateRecord.decode(this.options.groupId, bytes))
    )
    return before?.term !== now?.term || before?.vote !== now?.vote
  }
}

/**
 * Whether this record can wait for the node's next write, which saves a commit when the log is opened. The
 * records `local` and `formatVersion` can wait, because they are not needed until that write is stored.
 */
const isDeferred = (name: RecordName): boolean => name === "local" || name === "formatVersion"

/**
 * Splits a write into batches that each fit in one commit. The records go with the first batch. A crash
 * between batches is safe, because the log then looks as if the leader had proposed fewer entries.
 */
function batchesOf({ entries, records }: LogChanges): ReadonlyArray<LogChanges["entries"]> {
  const bytesMax = Limits.sharedCommitBytesMax - bytesOf(records)
  const batches: Array<LogChanges["entries"]> = []
  let from = 0
  let bytes = 0
  for (const [at, { record }] of entries.entries()) {
    bytes += Entry.overheadBytes + record.length
    if (bytes <= bytesMax || at === from) continue
    batches.push(entries.slice(from, at))
    from = at
    bytes = Entry.overheadBytes + record.length
  }
  return [...batches, entries.slice(from)]
}

/** Refuses a move's destination before the move fences the process that uses it. */
export const requireUnused: Effect.Effect<void, SharedLogInUse | SharedLogUnavailable, SharedLog> =
  Effect.gen(function* () {
    const shared = yield* SharedLog
    const head = yield* retryWhileUnavailable(shared, shared.head)
    const records = yield* retryWhileUnavailable(shared, shared.records)
    if (mayBegin(head, records.get(moving))) return
    return yield* new SharedLogInUse({ log: shared.name ?? "(unnamed)" })
  })

/**
 * Takes over a log in the database and empties it, so that a directory's log can be moved there. The first
 * entry will follow position `after`. No process can open the database's log until the move is finished. An
 * unfinished move can always be restarted.
 *
 * `nodeTerm` is the moving node's term. In the backup of a log in a database, it is far above a new log's.
 */
export const beginAfter = Effect.fnUntraced(function* (
  options: Options,
  { after, nodeTerm }: { readonly after: Position.Position; readonly nodeTerm: Term }
) {
  const shared = yield* SharedLog
  yield* requireUnused
  const { own: firstLead } = yield* begin(nodeTerm)
  yield* retryWhileUnavailable(shared, shared.begin(firstLead, after))
  // Copy in a new term, so that a late copy of `begin` cannot empty the log again.
  const own: Lead = { ...firstLead, term: (firstLead.term + 1) as Term }
  yield* retryWhileUnavailable(shared, shared.lead(own))
  const log = new LeaderLog(options, {
    shared,
    own,
    last: after,
    entries: new EntryCache(),
    records: new Map()
  })
  log.replayed.openUnsafe()
  return log
})

/**
 * Moves the snapshot pointer back to where the database's entries begin. A compaction stores the pointer
 * before it trims, so a crash can leave entries below the pointer. A state may need those entries, and the
 * audit and the next compaction must see them.
 */
function withPointerAt(
  groupId: GroupId,
  records: ReadonlyMap<string, Uint8Array>,
  { index, term }: Position.Position
): ReadonlyMap<string, Uint8Array> {
  const record = records.get("snapshotPointer")
  const pointer = record && Result.getOrUndefined(SnapshotPointerRecord.decode(groupId, record))
  if (pointer === undefined || pointer.index <= index) return records
  const cutover = pointer.cutover <= index ? pointer.cutover : Position.noIndex
  const moved = SnapshotPointerRecord.encode(groupId, { ...pointer, index, term, cutover })
  return new Map(records).set("snapshotPointer", moved)
}

function storedTermOf(groupId: GroupId, records: ReadonlyMap<string, Uint8Array>): Term {
  const record = records.get("hardState")
  const hardState = record && Result.getOrUndefined(HardStateRecord.decode(groupId, record))
  return hardState?.term ?? Position.noTerm
}

/** Takes over the log, for a state that has applied the entries up to and including `applied`. */
export const open = Effect.fnUntraced(function* (options: Options, applied: LogIndex) {
  const shared = yield* SharedLog
  const { head, own } = yield* begin(Position.noTerm)
  const entries = yield* LeaderReads.survey(shared, own, {
    groupId: options.groupId,
    head,
    applied
  }).pipe(LeaderReads.orFenced(shared, own, head.last))
  const stored = yield* retryWhileUnavailable(shared, shared.records)
  // With the hard state of a newer leader, Raft would campaign in a higher term, and take the lead back.
  if (storedTermOf(options.groupId, stored) >= own.term) {
    yield* retryWhileUnavailable(shared, shared.confirm(own, head.last))
  }
  const records = withPointerAt(options.groupId, stored, head.trimmed)
  const log = new LeaderLog(options, { shared, own, last: head.last, entries, records })
  if ((records.get(moving)?.length ?? 0) === 0) return log
  // The move into the database is unfinished. This node may finish the move only if the log came from its
  // directory, and that directory is marked as moved. The mark proves that everything has been copied.
  if (!options.isOfDirectory(records.get("local")))
    return yield* new SharedLogMoving({ leader: own.leader })
  yield* log.finish
  return log
})
