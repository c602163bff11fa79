/**
 * Audits everything that this node stores. The audit runs in short time slices (SPEC §18).
 *
 * The audit reads a point-in-time view of the state. That view includes every write that was acknowledged
 * before the audit began. The node keeps serving during the audit, and the audit's memory use does not depend
 * on the amount of data.
 * Proof: `test/contracts/Audit.ts`, `test/e2e/Audit.test.ts`.
 */

import * as Clock from "effect/Clock"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Option from "effect/Option"
import * as Schedule from "effect/Schedule"
import * as Semaphore from "effect/Semaphore"
import * as DatabaseAudit from "../../../domain/encryption/audit/DatabaseAudit.ts"
import * as FileHistory from "../../../domain/encryption/audit/FileHistory.ts"
import { EntryCounter, LogAudit } from "../../../domain/encryption/audit/LogAudit.ts"
import type { MemberAudit } from "../../../domain/encryption/audit/MemberAudit.ts"
import { NameAudit } from "../../../domain/encryption/audit/NameAudit.ts"
import type { SealCount } from "../../../domain/encryption/audit/SealCount.ts"
import * as StateAudit from "../../../domain/encryption/audit/StateAudit.ts"
import * as NameSealing from "../../../domain/encryption/names/NameSealing.ts"
import type * as NamesRecord from "../../../domain/encryption/names/NamesRecord.ts"
import type { LogIndex } from "../../../domain/Ids.ts"
import * as Level from "../../../domain/membership/level/Level.ts"
import * as ReplicatedState from "../../../domain/replication/apply/ReplicatedState.ts"
import * as Position from "../../../domain/replication/raft/Position.ts"
import type { StateReader } from "../../../domain/storage/StateTransaction.ts"
import * as HistoryRecord from "../../../domain/store/watch/HistoryRecord.ts"
import { version } from "../../../domain/Version.ts"
import { Telemetry } from "../../../services/base/Telemetry.ts"
import { Audit } from "../../../services/encryption/Audit.ts"
import { Boot } from "../../../services/node/Boot.ts"
import { NodeConfig } from "../../../services/node/NodeConfig.ts"
import { DamageMark } from "../../../services/replication/DamageMark.ts"
import { RaftEngine } from "../../../services/replication/RaftEngine.ts"
import {
  type Inspection,
  isInDatabase,
  SharedLead
} from "../../../services/replication/SharedLead.ts"
import { LeftoverFiles } from "../../../services/storage/LeftoverFiles.ts"
import { NodeIdentity } from "../../../services/storage/NodeIdentity.ts"
import { RaftLogStore } from "../../../services/storage/RaftLogStore.ts"
import { StateStore } from "../../../services/storage/StateStore.ts"
import * as RunningClock from "../../base/runtime/RunningClock.ts"
import * as SharedTimeSlice from "../../base/runtime/SharedTimeSlice.ts"

/** A scan of the Raft log, the state or the key names. Each call of `next` checks one page of rows. */
interface Paged {
  readonly isComplete: boolean
  readonly seenCount: number
  readonly next: () => void
}

const make = Effect.gen(function* () {
  const { clusterId, groupId, incarnation, memberId, nodeName } = yield* Boot
  const remains = yield* LeftoverFiles
  const log = yield* RaftLogStore
  const store = yield* StateStore
  const mark = yield* DamageMark
  const { passes } = (yield* Telemetry).counters
  const thread = yield* SharedTimeSlice.make
  const identity = Option.getOrUndefined(yield* Effect.serviceOption(NodeIdentity))
  const lead = Option.getOrUndefined(yield* Effect.serviceOption(SharedLead))
  const isPlaintext = identity?.sealing?.isPlaintext
  // While an audit reads the state file, LMDB cannot reuse old pages, so new writes make the file grow. To
  // limit that growth, run only one audit at a time.
  const turn = yield* Semaphore.make(1)

  const addProgress = (count: number): void => {
    const { rowCount = 0, seenCount = 0 } = passes.audit ?? {}
    passes.audit = { seenCount: seenCount + count, rowCount }
  }
  const runAudit = <A extends Paged>(audit: A, isObsolete = () => false): Effect.Effect<A> =>
    SharedTimeSlice.scan(thread, () => {
      if (audit.isComplete || isObsolete()) return false
      const { seenCount } = audit
      audit.next()
      addProgress(audit.seenCount - seenCount)
      return !audit.isComplete
    }).pipe(Effect.as(audit))

  /** Call this last: if the log moves to a database during the audit, only the entries there count. */
  const readDatabase = Effect.fnUntraced(function* (
    { entries, first, last }: LogAudit,
    state: ReplicatedState.ReplicatedState
  ) {
    const stored = new EntryCounter(state)
    const visit: Inspection["visit"] = (page) =>
      thread.run(() =>
        Effect.sync(() => {
          for (const entry of page) stored.add(entry)
          addProgress(page.length)
        })
      )
    const contents = lead && (yield* lead.contents({ through: last, visit }))
    return typeof contents === "object"
      ? { contents, entries: stored, first: Position.smaller(first, contents.firstIndex) }
      : { contents, entries, first }
  })

  const read = Effect.gen(function* () {
    // Treat a storage failure as a defect, because such a failure stops the node anyway.
    yield* Effect.orDie(store.flush)
    const { reader, stored } = yield* store.snapshot
    // Read these facts about the state file now, because a scrub may replace the file during the audit.
    const stateFile = { names: store.names(), writtenAnew: store.writtenAnew() }
    const atMillis = yield* Clock.currentTimeMillis
    const state =
      (yield* Effect.fromResult(ReplicatedState.load(reader, groupId))) ??
      ReplicatedState.initial({ groupId, clusterId })
    const { raftEnvelopeCutoverIndex: cutoverIndex, storageEnvelopeIndex } = state.sidecar
    const oldest =
      (state.purge ?? state.resealing) &&
      oldestOf(reader, { logWrittenAnew: log.writtenAnew(), stateFile })
    const logAudit = new LogAudit(log.reader, state)
    const entryCount = logAudit.last - logAudit.first + 1
    yield* Effect.acquireRelease(
      Effect.sync(() => {
        const { rowCount } = store.sizeOf(...StateAudit.tables, "leases")
        passes.audit = { seenCount: 0, rowCount: entryCount + rowCount }
      }),
      () => Effect.sync(() => delete passes.audit)
    )
    yield* runAudit(logAudit, () => isInDatabase(lead))
    const stateAudit = new StateAudit.StateAudit(stored, state)
    const { results, valueRowCount, values } = yield* runAudit(stateAudit)
    const { count: names } = yield* runAudit(new NameAudit(stored, valueRowCount))
    if ([values.count, results.count, names].some(({ unreadableCount }) => unreadableCount > 0))
      mark.set("read")
    const files = { logWrittenAnew: log.writtenAnew(), stateFile }
    const { contents, entries, first } = yield* readDatabase(logAudit, state)
    const counts = { entries: entries.count, values: values.count, results: results.count, names }
    return {
      clusterId,
      memberId,
      nodeName,
      incarnation,
      softwareVersion: version,
      atMillis,
      appliedIndex: state.applied.index,
      storageEnvelopeIndex,
      cutoverIndex,
      firstIndex: first,
      lastIndex: logAudit.last,
      ...counts,
      sealsNames: state.members.level >= Level.sealedNames,
      ...(typeof contents === "object"
        ? withDatabase(state, counts, files, contents)
        : { ...(contents && ofBegunMove(contents)), ...filesMayKeep(state, counts, files) }),
      ...(isPlaintext && { nodeKey: yield* auditNodeKey(isPlaintext, state) }),
      ...(oldest && { oldest }),
      remains: yield* remains.read
    } satisfies MemberAudit
  })

  return Audit.of({
    read: turn.withPermit(Effect.orDie(mark.reading(Effect.scoped(read)))),
    ...(yield* makeConfirmations)
  })
})

/**
 * The log indexes at which the log file and the state file were last scrubbed. `names` says how the state
 * file stores the names of keys.
 */
interface Files {
  readonly logWrittenAnew: LogIndex | undefined
  readonly stateFile: {
    readonly names: NamesRecord.Head | undefined
    readonly writtenAnew: LogIndex | undefined
  }
}

type Counts = Record<"entries" | "names" | "results" | "values", SealCount>

/**
 * Returns the reasons why old plaintext might remain in unused pages of the log file or the state file. The
 * audit cannot read those pages.
 */
function filesMayKeep(
  { members, resealing, sidecar }: ReplicatedState.ReplicatedState,
  { entries, names, results, values }: Counts,
  { logWrittenAnew, stateFile }: Files
): Pick<MemberAudit, "logMayKeep" | "stateMayKeep"> {
  const { isSealedFromStart } = members
  const logMayKeep = FileHistory.whyLogMayKeep({
    isSealedFromStart,
    clearCount: unsealedCount(entries),
    cutoverIndex: sidecar.raftEnvelopeCutoverIndex,
    writtenAnew: logWrittenAnew
  })
  const nameCount = members.level >= Level.sealedNames ? unsealedCount(names) : 0
  const stateMayKeep = FileHistory.whyStateMayKeep({
    isSealedFromStart,
    mayKeepNames: NameSealing.mayKeepNames(members.level, stateFile.names),
    clearCount: unsealedCount(values) + unsealedCount(results) + nameCount,
    storageEnvelopeIndex: sidecar.storageEnvelopeIndex,
    writtenAnew: stateFile.writtenAnew,
    cleanSince: resealing?.clearUntil || undefined
  })
  return {
    ...(logMayKeep === undefined ? {} : { logMayKeep }),
    ...(stateMayKeep === undefined ? {} : { stateMayKeep })
  }
}

/** Like `filesMayKeep`. All rows of the log count as its log file, because one step scrubs them. */
function withDatabase(
  state: ReplicatedState.ReplicatedState,
  counts: Counts,
  files: Files,
  contents: DatabaseAudit.Contents
): Pick<MemberAudit, "database" | "logMayKeep" | "stateMayKeep"> {
  const database = DatabaseAudit.of(contents, state)
  // A move can copy entries that a concurrent scrub then removes only from the directory.
  const logWrittenAnew =
    files.logWrittenAnew && Position.smaller(files.logWrittenAnew, contents.firstIndex)
  return {
    database,
    ...(DatabaseAudit.leftOf(database).length > 0 && { logMayKeep: "holdsClear" }),
    ...filesMayKeep(state, counts, { ...files, logWrittenAnew })
  }
}

/** Clients of earlier releases ignore `begunMove`, so the rows of a move also count as the log file. */
const ofBegunMove = (
  begunMove: DatabaseAudit.BegunMove
): Pick<MemberAudit, "begunMove" | "logMayKeep"> => ({
  begunMove,
  ...(DatabaseAudit.mayHaveRows(begunMove) && { logMayKeep: "holdsClear" })
})

function oldestOf(
  reader: StateReader,
  { logWrittenAnew, stateFile }: Files
): MemberAudit["oldest"] {
  const [row] = reader.range("history", { limit: 1, isTolerant: true })
  return {
    logIndex: logWrittenAnew ?? 0,
    stateIndex: stateFile.writtenAnew ?? 0,
    // A row with a damaged key could be of any age.
    ...(row && { historyRevision: row.damage === "head" ? 0 : HistoryRecord.revisionOf(row) })
  }
}

const sealPollMillis = 100
const sealPollsMax = 20

/** A node seals its key in the background once encryption is on, so the audit briefly waits for that. */
function auditNodeKey(
  isPlaintext: () => boolean | undefined,
  { members, sidecar }: ReplicatedState.ReplicatedState
): Effect.Effect<NonNullable<MemberAudit["nodeKey"]>> {
  const isSealable = members.level >= Level.sealedNodeKeys
  return Effect.repeat(
    Effect.map(Effect.sync(isPlaintext), (answer) => ({
      isSealed: answer === false,
      isSealable,
      ...(answer === undefined && { isUnreadable: true })
    })),
    {
      while: ({ isSealed }) => !isSealed && isSealable && sidecar.storageEnvelopeIndex !== 0,
      schedule: Schedule.spaced(sealPollMillis),
      times: sealPollsMax
    }
  )
}

const unsealedCount = ({ clearCount, unreadableCount }: SealCount): number =>
  clearCount + unreadableCount

/** The pause between two attempts to get a read index, while there is no leader. */
const pauseMillis = 100

/** A read index can wait for several commits of slow disks. */
const slowLeaderMillisMax = 30_000

const makeConfirmations = Effect.gen(function* () {
  const { readIndex, status } = yield* RaftEngine
  const { surveyTimeoutMillis } = yield* NodeConfig
  const within = (millis: number, mayRetry: () => boolean) =>
    readIndex.pipe(
      Effect.retry({ while: mayRetry, schedule: Schedule.spaced(pauseMillis) }),
      RunningClock.timeout(millis),
      Effect.isSuccess
    )
  const hasLeader = () => status().leader !== undefined
  const confirmed = (patienceMillis = 0) =>
    Effect.flatMap(
      within(surveyTimeoutMillis, () => true),
      (isConfirmed) =>
        !isConfirmed && patienceMillis > 0 && hasLeader()
          ? within(Math.min(patienceMillis, slowLeaderMillisMax), hasLeader)
          : Effect.succeed(isConfirmed)
    )
  return { confirmed }
})

export const layer: Layer.Layer<
  Audit,
  never,
  | DamageMark
  | LeftoverFiles
  | NodeConfig
  | Boot
  | RaftEngine
  | RaftLogStore
  | StateStore
  | Telemetry
> = Layer.effect(Audit, make)
