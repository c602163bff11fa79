/**
 * Builds a new cluster from the directory of a surviving member, after the majority is lost (SPEC §16).
 *
 * Recovery keeps the whole Raft log, even entries that are not known to be committed. Dropping such an entry
 * could lose an acknowledged write. Keeping an unacknowledged write is harmless: a client that got no answer
 * must assume that its write may have been applied.
 *
 * The log is replayed in a copy of the survivor's directory, so the original does not change. If the replay
 * stops early, the result says which entries are missing.
 * Proof: `test/e2e/Recover.test.ts`, `test/security/RecoverHalted.test.ts`.
 */

import { cp } from "node:fs/promises"
import { dirname, resolve } from "node:path"
import * as Cause from "effect/Cause"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as References from "effect/References"
import * as Result from "effect/Result"
import { damageAdvice, RecordCorrupted } from "../../../domain/base/bytes/Errors.ts"
import * as CacheAdvice from "../../../domain/CacheAdvice.ts"
import * as Explanation from "../../../domain/Explanation.ts"
import { RaftUnwrapFailed, SealedStateNotEnabled } from "../../../domain/encryption/Errors.ts"
import { type LogIndex, NodeName, type Term } from "../../../domain/Ids.ts"
import * as ReadableError from "../../../domain/ReadableError.ts"
import { ApplyFailed } from "../../../domain/replication/apply/Errors.ts"
import * as ReplicatedState from "../../../domain/replication/apply/ReplicatedState.ts"
import * as StateDamage from "../../../domain/replication/integrity/StateDamage.ts"
import { LogCorrupted, LogWriteFailure } from "../../../domain/replication/log/Errors.ts"
import * as Position from "../../../domain/replication/raft/Position.ts"
import { StateDamaged } from "../../../domain/replication/snapshot/Errors.ts"
import { AppliedIndexOutsideLog, DataDirectoryFailure } from "../../../domain/storage/Errors.ts"
import { RetryDoubts } from "../../../domain/store/session/RetryDoubts.ts"
import { AppliedState } from "../../../services/replication/AppliedState.ts"
import { RaftEngine } from "../../../services/replication/RaftEngine.ts"
import { ReplayDoubts } from "../../../services/replication/ReplayDoubts.ts"
import { SnapshotSaver } from "../../../services/replication/SnapshotSaver.ts"
import { LocalStore } from "../../../services/storage/LocalStore.ts"
import { RaftLogStore } from "../../../services/storage/RaftLogStore.ts"
import { StateStore } from "../../../services/storage/StateStore.ts"
import { attempt } from "../../base/runtime/SynchronousFailure.ts"
import * as KeystoreLive from "../../encryption/keys/KeystoreLive.ts"
import * as ProgressMeter from "../../procedures/ProgressMeter.ts"
import * as CrashProbe from "../../storage/CrashProbe.ts"
import * as DataDirectoryLock from "../../storage/DataDirectoryLock.ts"
import * as LmdbFile from "../../storage/LmdbFile.ts"
import * as LmdbHeader from "../../storage/LmdbHeader.ts"
import * as LogEnvironmentLmdb from "../../storage/LogEnvironmentLmdb.ts"
import * as NewDataDirectory from "../../storage/NewDataDirectory.ts"
import * as CsprngNode from "../CsprngNode.ts"
import * as Node from "../Node.ts"
import * as Rescue from "./Rescue.ts"
import * as SalvagedSnapshot from "./SalvagedSnapshot.ts"
import * as SnapshotReading from "./SnapshotReading.ts"
import * as SnapshotRestore from "./SnapshotRestore.ts"
import * as WorkingCopy from "./WorkingCopy.ts"

export interface Options extends WorkingCopy.Options {
  readonly keepsAccess: boolean
}

/** The state of the survivor's log. */
export interface Survivor {
  readonly nodeName: NodeName
  readonly lastTerm: Term
  readonly lastIndex: LogIndex
  /**
   * The last index that is known to be committed. The true commit index may be higher, because a node does
   * not write that index to disk each time it rises.
   */
  readonly commitIndex: LogIndex
}

export class NeverAMember extends ReadableError.Tagged("NeverAMember") {
  override get message() {
    return `that directory has no log entries. Either its node never received data from a cluster, so use the directory of another member. Or it is the cache of a log in a database. ${CacheAdvice.rescue}`
  }
}

/** The new cluster was created, but lacks the last entries of the survivor's log. */
export class RecoveryIncomplete extends ReadableError.Tagged("RecoveryIncomplete")<{
  readonly directory: string
  readonly nodeName: NodeName
  readonly missingFrom: LogIndex
  readonly missingTo: LogIndex
  readonly cause: Error
}> {
  override get message() {
    const { cause, directory, missingFrom, missingTo, nodeName } = this
    const { advice, finding } = Explanation.of(cause)
    // The operator is already following the advice on damage.
    const problem = Explanation.format({
      finding,
      advice: advice.filter((clause) => clause !== damageAdvice)
    })
    return `the recovered data in ${directory} lacks entries ${missingFrom} to ${missingTo} of ${nodeName}'s log: ${problem}. Try to recover from each of the other surviving members too, and use the result with the most entries`
  }
}

/** The survivor's state is damaged, so nothing was created. */
export class SurvivorDamaged extends ReadableError.Tagged("SurvivorDamaged")<{
  readonly directory: string
  readonly detail: string
  /** True if `--skip-damaged` might still save the other keys. */
  readonly canSkip: boolean
}> {
  override get message(): string {
    const advice = this.canSkip
      ? "Recover from another member if there is one, or pass --skip-damaged to save the sound keys and list any that are lost"
      : "Even --skip-damaged cannot read it. Keep this directory, and recover from another member or restore a backup"
    return `the data in ${this.directory} is damaged (${this.detail}). ${advice}`
  }
}

export const recover = Effect.fnUntraced(function* (options: Options) {
  const { directory, into, skipsDamaged = false } = options
  const build = Effect.fnUntraced(function* ({ draft, scratch }: NewDataDirectory.Places) {
    const copy = yield* WorkingCopy.make(options, scratch)
    const drafting = { ...options, into: draft }
    return yield* Effect.gen(function* () {
      const creating = ProgressMeter.during(`creating a new cluster from the data of ${directory}`)
      if (!skipsDamaged) return yield* creating(restoreAll(drafting, copy))
      return yield* creating(restoreRest(drafting, yield* rescue(copy)))
    }).pipe(unlessDamaged, Effect.flatMap(explainDamage(directory, !skipsDamaged)), silently)
  }, Effect.scoped)
  const restoration: Restoration = yield* NewDataDirectory.fill(into, build)
  const { halt: cause, kept: position, survivor } = restoration
  const { nodeName } = survivor
  if (cause === undefined || position.index >= survivor.lastIndex)
    return { ...restoration, incomplete: undefined }
  const missing = { missingFrom: Position.after(position.index), missingTo: survivor.lastIndex }
  const incomplete = new RecoveryIncomplete({ directory: into, nodeName, ...missing, cause })
  return { ...restoration, incomplete }
}, SnapshotReading.withOneKekLoad)

export interface Restoration extends SnapshotRestore.Restored {
  readonly survivor: Survivor
  /** Why the replay ended early. */
  readonly halt: Error | undefined
  readonly kept: Position.Position
  /** The writes that were applied although they may have been retries, because their session is damaged. */
  readonly possibleRetryCount: number
  /** With `skipsDamaged`: the number of keys that were left out. */
  readonly lostCount?: number
  /** With `skipsDamaged`: what was left out besides keys. */
  readonly lostRecords?: ReadonlyArray<SalvagedSnapshot.LostRecords | "log">
}

const restoreAll = Effect.fnUntraced(function* (
  { beginSealed, directory, into, keepsAccess }: Options,
  copy: string
) {
  const { generation } = (yield* readLog(copy)).pointer
  yield* prepareFile(copy, `state/${generation}`)
  const survivor = yield* Effect.provide(takenForCommitted, Node.storesOffline({ directory: copy }))
  const { nodeName } = survivor
  const doubts = new RetryDoubts({ hasLostRows: false })
  return yield* Effect.gen(function* () {
    const halt = yield* replay
    const position = (yield* AppliedState).position
    const bytes = yield* Effect.flatMap(SnapshotSaver, ({ saveOwn }) => saveOwn)
    const input = { name: directory, bytes, isRepeatable: false }
    const created = yield* SnapshotRestore.restoreDraft({
      input,
      directory: into,
      nodeName,
      keepsAccess,
      beginSealed
    })
    const possibleRetryCount = doubts.countThrough(position.index)
    return { ...created, survivor, halt, kept: position, possibleRetryCount }
  }).pipe(Effect.provide(replayingNode(copy, nodeName, doubts)), Effect.scoped)
})

const replayingNode = (directory: string, nodeName: NodeName, doubts?: RetryDoubts) =>
  Layer.provide(Node.layerCutOff({ directory, nodeName }), Layer.succeed(ReplayDoubts, doubts))

/** Reads the log, and copies the state's reachable rows. That copy shows its own progress. */
const rescue = Effect.fnUntraced(function* (copy: string) {
  const log = Result.getOrUndefined(
    yield* unlessDamaged(readLog(copy)).pipe(ProgressMeter.during("reading the log"))
  )
  const original = {
    directory: copy,
    generation: log?.pointer.generation ?? (yield* Rescue.generationIn(copy))
  }
  return { log, original, reachable: yield* unlessDamaged(Rescue.state(original)) }
})

/**
 * Restores the sound rows, even if the node cannot start. The replay ends at an entry that needs a damaged
 * row, because any outcome of that entry would be a guess. Only the records of sessions are passed.
 */
const restoreRest = Effect.fnUntraced(function* (
  { beginSealed, directory, into, keepsAccess }: Options,
  { log, original, reachable }: Effect.Success<ReturnType<typeof rescue>>
) {
  // A log that was never compacted holds every write.
  const isLogWhole = log?.pointer.index === Position.noIndex
  const rescued =
    Result.isFailure(reachable) && isLogWhole
      ? yield* Rescue.emptyState(original)
      : yield* explainDamage(directory, false)(reachable)
  const replayed =
    Result.isSuccess(reachable) && isLogWhole && rescued.appliedIndex <= log.survivor.lastIndex
      ? yield* replayFromStart(original)
      : undefined
  const { place, rows } = replayed ?? { place: original, rows: rescued }
  const doubts = new RetryDoubts({
    hasLostRows: rescued.losses.some(({ table }) => table === "sessions")
  })
  const halt = replayed
    ? undefined
    : (rescued.obstacle ??
      (log && Result.merge(yield* unlessDamaged(replayIn(original.directory, doubts)))))
  return yield* Effect.gen(function* () {
    const { bytes, losses, state } = yield* SalvagedSnapshot.open(Node.groupId, place, rows)
    const { index, term } = state.applied
    // Only the log says which member this is. The new cluster can use any name.
    const [member] = state.members.byId.values()
    const survivor: Survivor = {
      nodeName: member?.nodeName ?? NodeName.make("n1"),
      lastIndex: index,
      lastTerm: term,
      ...log?.survivor,
      commitIndex: Position.larger(rescued.appliedIndex, log?.survivor.commitIndex ?? index)
    }
    const created = yield* SnapshotRestore.restoreDraft({
      input: { name: directory, bytes, isRepeatable: false },
      authentication: { allowsUnauthenticated: true },
      directory: into,
      nodeName: survivor.nodeName,
      keepsAccess,
      beginSealed,
      skipsDamaged: true
    })
    const isLogLost = log === undefined || survivor.lastIndex < rescued.appliedIndex
    const lostRecords = [...losses().lostRecords, ...(isLogLost ? (["log"] as const) : [])]
    const replay = { halt, kept: state.applied, possibleRetryCount: doubts.countThrough(index) }
    return { ...created, ...losses(), ...replay, lostRecords, survivor }
  }).pipe(
    Effect.scoped,
    Effect.provide(Layer.provide(KeystoreLive.layer, CsprngNode.layer), { local: true })
  )
})

/**
 * Replays a whole log into an empty state, in a further copy. Returns `undefined` if that fails, for example
 * because an old entry is damaged or needs an earlier KEK.
 */
const replayFromStart = Effect.fnUntraced(
  function* ({ directory: source, generation }: Rescue.Place) {
    const directory = `${source}-log`
    const filter = (path: string) => dirname(path) !== resolve(source, "state")
    yield* Effect.uninterruptible(
      Effect.promise(() => cp(source, directory, { recursive: true, filter }))
    )
    const place = { directory, generation }
    const rows = yield* Rescue.emptyState(place)
    return (yield* replayIn(directory)) === undefined ? { place, rows } : undefined
  },
  Effect.catchCause(() => Effect.undefined)
)

const replayIn = Effect.fnUntraced(function* (directory: string, doubts?: RetryDoubts) {
  const { nodeName } = yield* Effect.provide(takenForCommitted, Node.storesOffline({ directory }))
  return yield* replay.pipe(
    Effect.tap(StateStore.use(({ flush }) => flush)),
    Effect.provide(replayingNode(directory, nodeName, doubts)),
    Effect.scoped
  )
})

const readLog = Effect.fnUntraced(function* (directory: string) {
  yield* prepareFile(directory, "log")
  const log = LogEnvironmentLmdb.layer({ groupId: Node.groupId, mapSizeBytes: Node.mapSizeBytes })
  const pointer = RaftLogStore.useSync(({ snapshotPointer }) => snapshotPointer())
  return yield* Effect.provide(
    Effect.all({ pointer, survivor: survivorOfLog }),
    Layer.provide(log, DataDirectoryLock.layer({ directory }))
  )
})

/** Drops a copied file's free list, and fails if the rest of the file could end this process in a signal. */
const prepareFile = Effect.fnUntraced(function* (copy: string, folder: string) {
  const path = resolve(copy, folder)
  // The opening reports a file that is missing or cannot be written.
  Result.try(() => LmdbHeader.forgetFreePages(LmdbFile.dataFileOf(path)))
  const finding = yield* CrashProbe.walk(path)
  // A salvage copies the rows of such a state, but it would lose a log that is refused here.
  if (finding === "malformed" && folder !== "log")
    return yield* new StateDamaged({ detail: `a page of ${folder}/data.mdb is malformed` })
  if (!CrashProbe.isSignal(finding)) return
  return yield* new StateDamaged({ detail: `reading ${folder}/data.mdb ends in ${finding}` })
})

const damageClasses = [
  AppliedIndexOutsideLog,
  LogCorrupted,
  RecordCorrupted,
  SealedStateNotEnabled,
  StateDamaged
]

/** Returns the error if it shows damage to the state or to the log. */
function damageIn(cause: Cause.Cause<unknown>): Error | undefined {
  const outer = Cause.squash(cause)
  const isWrapped = outer instanceof DataDirectoryFailure || outer instanceof LogWriteFailure
  const error = isWrapped ? outer.cause : outer
  const isDamage =
    damageClasses.some((kind) => error instanceof kind) || StateDamage.isDamageIn(error)
  return isDamage ? (error as Error) : undefined
}

const unlessDamaged = <A, E, R>(
  step: Effect.Effect<A, E, R>
): Effect.Effect<Result.Result<A, Error>, E, R> =>
  Effect.catchCause(Effect.map(step, Result.succeed), (cause) => {
    const damage = damageIn(cause)
    return damage === undefined ? Effect.failCause(cause) : Effect.succeed(Result.fail(damage))
  })

const explainDamage =
  (directory: string, canSkip: boolean) =>
  <A>(result: Result.Result<A, Error>): Effect.Effect<A, SurvivorDamaged> =>
    Effect.mapError(Effect.fromResult(result), (damage) => {
      // The advice of the error is meant for a running cluster.
      const detail = damage instanceof StateDamaged ? damage.detail : Explanation.of(damage).finding
      return new SurvivorDamaged({ directory, detail, canSkip })
    })

/**
 * Applies as much of the log as possible.
 *
 * The node may halt on an entry that can never be applied. This effect then returns the error instead of
 * failing, so that recovery keeps the earlier entries.
 *
 * Any other halt makes the effect fail, because a second attempt might recover more entries.
 */
export const replay = Effect.gen(function* () {
  const engine = yield* RaftEngine
  // This wait also ends if the engine halts, so check for a halt afterwards.
  yield* engine.replayed
  if (engine.halted() === undefined) return undefined
  const halt = yield* Effect.flip(engine.stopped)
  return halt instanceof ApplyFailed || halt instanceof RaftUnwrapFailed
    ? halt
    : yield* Effect.fail(halt)
})

/** Turns off the logging of the temporary node, because its log lines are of no use to the operator. */
const silently = Effect.provideService(References.MinimumLogLevel, "None")

const survivorOfLog = Effect.gen(function* () {
  const log = yield* RaftLogStore
  const record = yield* attempt((yield* LocalStore).read)
  if (record?.admitted === undefined) return yield* new NeverAMember()
  const lastIndex = log.reader.lastIndex()
  // The node was admitted, but never received an entry.
  if (lastIndex === Position.noIndex) return yield* new NeverAMember()
  const lastTerm = log.reader.term(lastIndex) ?? Position.noTerm
  const { nodeName } = record
  return { nodeName, lastTerm, lastIndex, commitIndex: log.hardState().commit } satisfies Survivor
})

/**
 * Raises the stored commit index to the last log index, so that the replay applies every entry. Returns the
 * log's indexes as they were before this change.
 */
export const takenForCommitted = Effect.gen(function* () {
  const log = yield* RaftLogStore
  const survivor = yield* survivorOfLog
  const hardState = log.hardState()
  const { reader } = yield* StateStore
  const applied = yield* Effect.fromResult(ReplicatedState.appliedOf(reader, Node.groupId))
  const commitIndex = Position.larger(hardState.commit, applied?.index ?? hardState.commit)
  yield* log.persist({ entries: [], hardState: { ...hardState, commit: survivor.lastIndex } })
  return { ...survivor, commitIndex } satisfies Survivor
})
