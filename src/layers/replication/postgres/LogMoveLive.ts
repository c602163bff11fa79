/**
 * Moves the log of a running node from its directory to a database (SPEC §25).
 *
 * Most of the log is copied while the node keeps running. The rest is copied while the engine pauses between
 * two rounds of its loop.
 *
 * At most one copy of the log ever accepts writes. To ensure this, the directory is durably marked as moved
 * before other processes can open the log in the database.
 * Proof: `test/layers/node/MovableNode.test.ts`.
 */
import * as Duration from "effect/Duration"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import * as Layer from "effect/Layer"
import * as Result from "effect/Result"
import * as Scope from "effect/Scope"
import * as Semaphore from "effect/Semaphore"
import type { GroupId, LogIndex } from "../../../domain/Ids.ts"
import * as Limits from "../../../domain/Limits.ts"
import { NodeStopped } from "../../../domain/replication/engine/Errors.ts"
import type { LogWriteFailure } from "../../../domain/replication/log/Errors.ts"
import { LogMoveRefused } from "../../../domain/replication/postgres/Errors.ts"
import * as Membership from "../../../domain/replication/raft/Membership.ts"
import * as Position from "../../../domain/replication/raft/Position.ts"
import { movedFormat } from "../../../domain/storage/Errors.ts"
import { AppliedState } from "../../../services/replication/AppliedState.ts"
import { LogCompaction } from "../../../services/replication/LogCompaction.ts"
import { LogMove } from "../../../services/replication/LogMove.ts"
import { RaftEngine } from "../../../services/replication/RaftEngine.ts"
import type { SharedLog } from "../../../services/replication/SharedLog.ts"
import { SharedSealing } from "../../../services/replication/SharedSealing.ts"
import { Sidecar } from "../../../services/replication/Sidecar.ts"
import type { LocalStore } from "../../../services/storage/LocalStore.ts"
import { RaftLogStore } from "../../../services/storage/RaftLogStore.ts"
import { StateStore } from "../../../services/storage/StateStore.ts"
import { formatChange } from "../../storage/LogEnvironment.ts"
import * as LogPrefix from "../../storage/LogPrefix.ts"
import type { LogChanges, LogTables, RecordName } from "../../storage/LogTables.ts"
import * as BegunMove from "./BegunMove.ts"
import * as LeaderLog from "./LeaderLog.ts"
import type { MovableLog } from "./MovableLog.ts"
import * as SharedLeadLive from "./SharedLeadLive.ts"
import * as Snapshot from "./Snapshot.ts"

type Needs =
  | AppliedState
  | LeaderLog.Needs
  | LocalStore
  | LogCompaction
  | SharedLog
  | Snapshot.Needs
  | Sidecar

interface Options {
  readonly groupId: GroupId
  readonly movable: MovableLog
}

/** The most entries that one commit copies. A portion also ends once it has `portionBytes`. */
const portionCount = 500
const portionBytes = 8 * Limits.mebibyte
/** Once at most this many entries are left to copy, the move pauses writes and copies them. */
const restCount = 100
/** If compaction removes entries before they are copied, the move restarts, up to this many times. */
const attemptsMax = 10
/** The longest time that the move may pause writes. If the final copy takes longer, the move fails. */
const restMillisMax = 5_000

const recordNames: ReadonlyArray<RecordName> = [
  "formatVersion",
  "hardState",
  "snapshotPointer",
  "writtenAnew",
  "local"
]

const refuse = (reason: LogMoveRefused["reason"]) => Effect.fail(new LogMoveRefused({ reason }))

/** Copies the directory's entries up to and including `through`. */
const copy = (source: LogTables, log: LeaderLog.LeaderLog, through: LogIndex) =>
  Effect.gen(function* () {
    const applied = yield* AppliedState
    while (log.lastIndex < through) {
      const last = Position.smaller(through, Position.plus(log.lastIndex, portionCount))
      const entries: Array<LogChanges["entries"][number]> = []
      let bytes = 0
      for (
        let index = Position.after(log.lastIndex);
        index <= last && bytes < portionBytes;
        index++
      ) {
        const record = source.entry(index)
        if (record === undefined) return yield* refuse("overtaken")
        entries.push({ index, record: Buffer.from(record) })
        bytes += record.length
      }
      yield* log.tables.commit({ ...LogPrefix.changesOf("copy the log", undefined, []), entries })
      log.release(applied.position.index)
    }
  })

/**
 * Copies the remaining entries, then the records in `recordNames`. The caller must first pause the engine and
 * all commits.
 */
const copyRest = Effect.fnUntraced(function* (
  source: LogTables,
  log: LeaderLog.LeaderLog,
  last: LogIndex
) {
  yield* copy(source, log, last)
  const records = recordNames.flatMap((name) => {
    const record = source.record(name)
    return record === undefined ? [] : [{ name, record: Buffer.from(record) }]
  })
  yield* log.tables.commit(LogPrefix.changesOf("copy the log", undefined, records))
})

/**
 * If the option `sealing` is set, removes the log entries from before the cutover. Those entries are
 * plaintext, and must not be copied to the database.
 */
const dropPlaintext = Effect.gen(function* () {
  const { accepted, mode } = yield* SharedSealing
  if (mode === undefined) return
  const cutover = (yield* Sidecar).state().raftEnvelopeCutoverIndex
  if (cutover === 0) return yield* refuse("notSealed")
  accepted.openUnsafe()
  yield* (yield* StateStore).flush
  yield* (yield* LogCompaction).forget(cutover)
})

const make = Effect.fnUntraced(function* ({ groupId, movable }: Options) {
  const engine = yield* RaftEngine
  const store = yield* RaftLogStore
  const context = yield* Effect.context<Needs>()
  const scope = yield* Effect.scope
  const oneAtATime = Semaphore.makeUnsafe(1).withPermits(1)
  const lastIndex = () => store.reader.lastIndex()

  const checkReady = Effect.suspend(() => {
    const { id, membership, role } = engine.status()
    const isAlone = Membership.isAlone(membership, id) && membership.learners.length === 0
    if (!isAlone) return refuse("notAlone")
    return role === "Leader" ? Effect.void : refuse("notReady")
  })

  const bytesAfter = (index: LogIndex): number => {
    let bytes = 0
    for (let next = Position.after(index); next <= lastIndex(); next++)
      bytes += movable.own.entryBytes(next)
    return bytes
  }

  /** Copies a snapshot and most of the entries. A failure here leaves the directory's log intact. */
  const copyBulk = Effect.fnUntraced(function* (log: LeaderLog.LeaderLog) {
    // A snapshot shows the durable state, which on a new node can still be empty.
    yield* (yield* StateStore).flush
    const snapshot = yield* Snapshot.take(groupId)
    yield* copy(movable.own, log, snapshot.at.index)
    yield* log.keep(snapshot)
    // A few entries can be large, so the last pass predicts how long the rest takes.
    for (let isQuick = false; !isQuick || lastIndex() - log.lastIndex > restCount; ) {
      const passBytes = bytesAfter(log.lastIndex)
      const [took] = yield* Effect.timed(copy(movable.own, log, lastIndex()))
      const factor = Math.max(1, bytesAfter(log.lastIndex) / Math.max(1, passBytes))
      isQuick = factor * Duration.toMillis(took) < restMillisMax / 2
    }
  }, Effect.scoped)

  /**
   * Switches to the database. If this step fails, the node stops, and completes the move when it restarts.
   */
  const switchToDatabase = Effect.fnUntraced(function* (log: LeaderLog.LeaderLog) {
    yield* movable.commitOwn(formatChange(groupId, "mark the log as moved", movedFormat))
    yield* log.finish
    const lead = yield* Effect.provideService(SharedLeadLive.make(log), Scope.Scope, scope)
    movable.leave({ tables: log.tables, lead, lastIndex: log.lastIndex })
    return log.lastIndex
  })

  const move = Effect.gen(function* () {
    if (movable.leftAfter !== undefined) return movable.leftAfter
    yield* Effect.andThen(checkReady, dropPlaintext)
    yield* BegunMove.note
    const { index, term } = store.snapshotPointer()
    const options = { groupId, generation: movable.generation, isOfDirectory: () => false }
    const log = yield* LeaderLog.beginAfter(options, {
      after: { index, term },
      nodeTerm: engine.status().term
    })
    yield* Scope.addFinalizer(scope, log.giveUp)
    yield* Snapshot.failOnDamage(copyBulk(log))
    const finishMove = Effect.gen(function* (): Effect.fn.Return<
      Result.Result<LogIndex, unknown>,
      LogWriteFailure,
      AppliedState | SharedLog
    > {
      const rest = copyRest(movable.own, log, lastIndex())
      const copyResult = yield* Effect.result(Effect.timeout(rest, restMillisMax))
      if (Result.isFailure(copyResult)) return Result.fail(copyResult.failure)
      return Result.succeed(yield* switchToDatabase(log))
    })
    const outcome = yield* engine.betweenRounds(
      movable.betweenCommits(Effect.provideContext(finishMove, context)),
      "database"
    )
    return yield* Effect.fromResult(outcome)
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
    move: Effect.flatMap(Effect.forkIn(oneAtATime(move), scope), Fiber.join)
  })
})

export const layer = (options: Options) => Layer.effect(LogMove, make(options))
