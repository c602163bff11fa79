/**
 * Moves the log of a running node from its directory to a database, as a cutover changes how it is written:
 * from one entry to the next (SPEC §25).
 *
 * Everything is copied while the node goes on; then, between two rounds of the engine, what has come since.
 * Only then the directory gives its log up, durably, and after that others may open the one in the database.
 * What must never happen: two logs that both go on. Proof: `test/layers/node/MovableNode.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import * as Layer from "effect/Layer"
import * as Result from "effect/Result"
import * as Scope from "effect/Scope"
import * as Semaphore from "effect/Semaphore"
import { LogMoveRefused } from "../../domain/database-log/Errors.ts"
import { NodeStopped } from "../../domain/engine/Errors.ts"
import type { GroupId, LogIndex } from "../../domain/Ids.ts"
import { LogWriteFailure } from "../../domain/log/Errors.ts"
import * as Membership from "../../domain/raft/Membership.ts"
import * as Position from "../../domain/raft/Position.ts"
import { movedFormat } from "../../domain/state/Errors.ts"
import * as FormatVersion from "../../domain/state/FormatVersion.ts"
import { LogMove } from "../../services/database-log/LogMove.ts"
import type { SharedLog } from "../../services/database-log/SharedLog.ts"
import { PlantedBug, SharedSealing } from "../../services/database-log/SharedSealing.ts"
import { LogCompaction } from "../../services/engine/LogCompaction.ts"
import { RaftEngine } from "../../services/engine/RaftEngine.ts"
import { Sidecar } from "../../services/engine/Sidecar.ts"
import { RaftLogStore } from "../../services/storage/RaftLogStore.ts"
import { StateStore } from "../../services/storage/StateStore.ts"
import * as LogBeginning from "../storage/LogBeginning.ts"
import type { LogTables, RecordName } from "../storage/LogEnvironment.ts"
import * as LedLog from "./LedLog.ts"
import type { MovableLog } from "./MovableLog.ts"
import * as SharedLeadLive from "./SharedLeadLive.ts"
import * as Snapshot from "./Snapshot.ts"

type Needs = LedLog.Needs | LogCompaction | SharedLog | Snapshot.Needs | Sidecar

interface Options {
  readonly groupId: GroupId
  readonly movable: MovableLog
}

/** Copied at once, while the node goes on. */
const portionCount = 500
/** With so few left, writes wait for them. */
const restCount = 100
/** The log may forget its beginning while that is copied: then all begins anew. */
const attemptsMax = 10
/** For so long at most; then the log stays where it is. */
const restMillisMax = 5_000

const recordNames: ReadonlyArray<RecordName> = [
  "formatVersion",
  "hardState",
  "snapshotPointer",
  "writtenAnew",
  "local"
]

const refused = (reason: LogMoveRefused["reason"]) => Effect.fail(new LogMoveRefused({ reason }))

/** Copies what the directory has up to that entry. */
const copy = (own: LogTables, log: LedLog.LedLog, through: LogIndex) =>
  Effect.gen(function* () {
    while (log.lastIndex < through) {
      const from = Position.after(log.lastIndex)
      const count = Math.min(portionCount, through - log.lastIndex)
      const entries = Array.from({ length: count }, (_, at) => {
        const index = Position.plus(from, at)
        return { index, record: own.entry(index) }
      })
      const found = entries.flatMap(({ index, record }) =>
        record === undefined ? [] : [{ index, record: Buffer.from(record) }]
      )
      if (found.length < count) return yield* refused("overtaken")
      const changes = LogBeginning.changesOf("copy the log", undefined, [])
      yield* log.tables.commit({ ...changes, entries: found })
    }
  })

/** Copies what has come since, and the small records: between two rounds and two commits. */
const copyRest = Effect.fnUntraced(function* (own: LogTables, log: LedLog.LedLog, last: LogIndex) {
  yield* copy(own, log, last)
  const records = recordNames.flatMap((name) => {
    const record = own.record(name)
    return record === undefined ? [] : [{ name, record: Buffer.from(record) }]
  })
  yield* log.tables.commit(LogBeginning.changesOf("copy the log", undefined, records))
})

const format = (groupId: GroupId) =>
  LogBeginning.changesOf("give the log up", undefined, [
    {
      name: "formatVersion",
      record: FormatVersion.encode("log", groupId, movedFormat)
    }
  ])

/** With the option `sealing`, the entries before the cutover reach the database only in the snapshot. */
const dropPlaintext = Effect.gen(function* () {
  const { accepted, mode } = yield* SharedSealing
  if (mode === undefined) return
  const bug = yield* PlantedBug
  const cutover = (yield* Sidecar).state().raftEnvelopeCutoverIndex
  if (cutover === 0 && bug !== "movesPlaintextLog") return yield* refused("notSealed")
  accepted.openUnsafe()
  yield* (yield* StateStore).flush
  if (bug !== "movesPlaintextEntries") yield* (yield* LogCompaction).forget(cutover)
})

const make = Effect.fnUntraced(function* ({ groupId, movable }: Options) {
  const engine = yield* RaftEngine
  const store = yield* RaftLogStore
  const context = yield* Effect.context<Needs>()
  const scope = yield* Effect.scope
  const alone = Semaphore.makeUnsafe(1).withPermits(1)
  const lastIndex = () => store.reader.lastIndex()

  const ready = Effect.suspend(() => {
    const { id, membership, role } = engine.status()
    const isAlone = Membership.isAlone(membership, id) && membership.learners.length === 0
    if (!isAlone) return refused("notAlone")
    return role === "Leader" ? Effect.void : refused("notReady")
  })

  /** Nothing is lost yet if this fails. */
  const copied = Effect.fnUntraced(function* (log: LedLog.LedLog) {
    const snapshot = yield* Snapshot.take(groupId)
    yield* copy(movable.own, log, snapshot.at.index)
    yield* log.keep(snapshot)
    while (lastIndex() - log.lastIndex > restCount) yield* copy(movable.own, log, lastIndex())
  }, Effect.scoped)

  /** Whatever fails here stops the node: its next start goes on in the database. */
  const left = Effect.fnUntraced(function* (log: LedLog.LedLog) {
    const giveUp = movable.own.commit(format(groupId))
    yield* Effect.mapError(
      giveUp,
      (cause) => new LogWriteFailure({ operation: "give the log up", cause })
    )
    yield* log.finish
    const lead = yield* Effect.provideService(SharedLeadLive.make(log), Scope.Scope, scope)
    movable.leave({ tables: log.tables, lead, lastIndex: log.lastIndex })
    return log.lastIndex
  })

  const move = Effect.gen(function* () {
    if (movable.leftAfter !== undefined) return movable.leftAfter
    yield* Effect.andThen(ready, dropPlaintext)
    const { index, term } = store.snapshotPointer()
    const options = { groupId, generation: movable.generation, isOfDirectory: () => false }
    const log = yield* LedLog.beginAfter(options, { index, term })
    yield* Scope.addFinalizer(scope, log.giveUp)
    yield* copied(log)
    const end = Effect.gen(function* (): Effect.fn.Return<
      Result.Result<LogIndex, unknown>,
      LogWriteFailure
    > {
      const rest = copyRest(movable.own, log, lastIndex())
      const copied = yield* Effect.result(Effect.timeout(rest, restMillisMax))
      if (Result.isFailure(copied)) return Result.fail(copied.failure)
      return Result.succeed(yield* left(log))
    })
    const done = yield* engine.betweenRounds(movable.betweenCommits(end))
    return yield* Effect.fromResult(done)
  }).pipe(
    Effect.retry({
      times: attemptsMax,
      while: (error) => error instanceof LogMoveRefused && error.reason === "overtaken"
    }),
    Effect.provideContext(context),
    Effect.mapError((error) =>
      error instanceof LogMoveRefused || error instanceof NodeStopped
        ? error
        : new LogMoveRefused({ reason: "database", detail: String(error) })
    )
  )
  return LogMove.of({
    isDone: () => movable.leftAfter !== undefined,
    move: Effect.flatMap(Effect.forkIn(alone(move), scope), Fiber.join)
  })
})

export const layer = (options: Options) => Layer.effect(LogMove, make(options))
