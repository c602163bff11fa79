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
import { constants, existsSync, rmSync } from "node:fs"
import { cp } from "node:fs/promises"
import { basename, resolve } from "node:path"
import * as Cause from "effect/Cause"
import * as Data from "effect/Data"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as References from "effect/References"
import { ApplyFailed } from "../../domain/apply/Errors.ts"
import * as ReplicatedState from "../../domain/apply/ReplicatedState.ts"
import { RaftUnwrapFailed, SealedStateNotEnabled } from "../../domain/encryption/Errors.ts"
import type { LogIndex, NodeName, Term } from "../../domain/Ids.ts"
import * as StateDamage from "../../domain/integrity/StateDamage.ts"
import * as Position from "../../domain/raft/Position.ts"
import { StateDamaged } from "../../domain/snapshot/Errors.ts"
import { NoNodeInDirectory } from "../../domain/state/Errors.ts"
import { AppliedState } from "../../services/engine/AppliedState.ts"
import { RaftEngine } from "../../services/engine/RaftEngine.ts"
import { SnapshotSaver } from "../../services/engine/SnapshotSaver.ts"
import { LocalStore } from "../../services/storage/LocalStore.ts"
import { RaftLogStore } from "../../services/storage/RaftLogStore.ts"
import { StateStore } from "../../services/storage/StateStore.ts"
import * as KeystoreLive from "../encryption/KeystoreLive.ts"
import * as CsprngNode from "../node/CsprngNode.ts"
import * as Node from "../node/Node.ts"
import * as LocalSocket from "../socket/LocalSocket.ts"
import * as Ballast from "../storage/Ballast.ts"
import * as CrashProbe from "../storage/CrashProbe.ts"
import * as DataDirectoryLock from "../storage/DataDirectoryLock.ts"
import * as LogEnvironmentLmdb from "../storage/LogEnvironmentLmdb.ts"
import * as ProgressMeter from "./ProgressMeter.ts"
import * as SalvagedSnapshot from "./SalvagedSnapshot.ts"
import * as SnapshotRestore from "./SnapshotRestore.ts"

export interface Options {
  /** The data directory of the surviving member. */
  readonly directory: string
  readonly into: string
  readonly keepsAccess: boolean
  /** Leaves out damaged keys instead of failing, and lists them in `lost`. Default: false. */
  readonly skipsDamaged?: boolean | undefined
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

export class NeverAMember extends Data.TaggedError("NeverAMember") {
  override get message() {
    return "that node never received data from a cluster, so it has nothing to recover; use the directory of another member"
  }
}

/** The new cluster was created, but lacks the last entries of the survivor's log. */
export class RecoveryIncomplete extends Data.TaggedError("RecoveryIncomplete")<{
  readonly directory: string
  readonly nodeName: NodeName
  readonly missingFrom: LogIndex
  readonly missingTo: LogIndex
  readonly cause: Error
}> {
  override get message() {
    const { cause, directory, missingFrom, missingTo, nodeName } = this
    return `the recovered data in ${directory} lacks entries ${missingFrom} to ${missingTo} of ${nodeName}'s log: ${cause.message}. Try to recover from each of the other surviving members too, and use the result with the most entries`
  }
}

const notCopied = [Ballast.fileName, LocalSocket.fileName, "LOCK"]

/** The survivor's state is damaged, so nothing was created. */
export class SurvivorDamaged extends Data.TaggedError("SurvivorDamaged")<{
  readonly directory: string
  readonly detail: string
  /** True if `--skip-damaged` might still save the other keys. */
  readonly canSkip: boolean
}> {
  override get message(): string {
    const advice = this.canSkip
      ? "Recover from another member, or pass --skip-damaged to save the other keys. On a running node, `sealog check` names the damaged keys"
      : "Even --skip-damaged cannot read it. Keep this directory, and recover from another member or restore a backup"
    return `the state in ${this.directory} is damaged (${this.detail}). ${advice}`
  }
}

export const recover = Effect.fnUntraced(function* (options: Options) {
  const { directory, into, skipsDamaged = false } = options
  yield* SnapshotRestore.requireUnused(into)
  const copy = `${resolve(into)}.recovering-${process.pid}`
  yield* Effect.acquireRelease(copyDirectory(directory, copy), () =>
    Effect.sync(() => rmSync(copy, { recursive: true, force: true }))
  )
  yield* requireWalkable(directory, copy)
  const survivor = yield* takenForCommitted.pipe(
    Effect.provide(Node.storesOffline({ directory: copy })),
    Effect.scoped,
    explainDamage(directory, false)
  )
  const { nodeName } = survivor
  const node = { directory: copy, nodeName }
  const restoration = yield* Effect.gen(function* () {
    return skipsDamaged ? yield* restoreRest(options, node) : yield* restoreAll(options, node)
  }).pipe(
    explainDamage(directory, !skipsDamaged),
    silently,
    ProgressMeter.during(`creating a new cluster from the data of ${nodeName}`)
  )
  const { halt: cause, kept: position } = restoration
  if (cause === undefined || position.index === survivor.lastIndex)
    return { ...restoration, survivor, incomplete: undefined }
  const missing = { missingFrom: Position.after(position.index), missingTo: survivor.lastIndex }
  const incomplete = new RecoveryIncomplete({ directory: into, nodeName, ...missing, cause })
  return { ...restoration, survivor, incomplete }
})

/** The node in the copy of the survivor's directory. */
interface Copy {
  readonly directory: string
  readonly nodeName: NodeName
}

const restoreAll = ({ directory, into, keepsAccess }: Options, copy: Copy) =>
  Effect.gen(function* () {
    const halt = yield* replay
    const position = (yield* AppliedState).position
    const bytes = yield* Effect.flatMap(SnapshotSaver, ({ saveOwn }) => saveOwn)
    const input = { name: directory, bytes, isRepeatable: false }
    const created = yield* SnapshotRestore.restore({
      input,
      directory: into,
      nodeName: copy.nodeName,
      keepsAccess
    })
    return { ...created, halt, kept: position }
  }).pipe(Effect.provide(Node.layerCutOff(copy)), Effect.scoped)

/**
 * Restores the sound rows, even if the node cannot start. The replay ends at an entry that needs a damaged
 * row, because any outcome of that entry would be a guess.
 */
const restoreRest = Effect.fnUntraced(function* (
  { directory, into, keepsAccess }: Options,
  copy: Copy
) {
  const halt: Error | undefined = yield* replay.pipe(
    Effect.tap(StateStore.use(({ flush }) => flush)),
    Effect.provide(Node.layerCutOff(copy)),
    Effect.scoped,
    Effect.catchCause((cause) => {
      const damage = damageIn(cause)
      return damage === undefined ? Effect.failCause(cause) : Effect.succeed(damage)
    })
  )
  const parts = Layer.merge(
    Node.storesOffline(copy),
    Layer.provide(KeystoreLive.layer, CsprngNode.layer)
  )
  return yield* Effect.gen(function* () {
    const { bytes, lost, position } = yield* SalvagedSnapshot.open(Node.groupId)
    const created = yield* SnapshotRestore.restore({
      input: { name: directory, bytes, isRepeatable: false },
      authentication: { allowsUnauthenticated: true },
      directory: into,
      nodeName: copy.nodeName,
      keepsAccess,
      skipsDamaged: true
    })
    return { ...created, lost, halt, kept: position }
  }).pipe(Effect.scoped, Effect.provide(parts, { local: true }))
})

/** Walks the state in a child process first, because a zeroed page or a cut file can end in a signal. */
const requireWalkable = Effect.fnUntraced(function* (directory: string, copy: string) {
  const log = LogEnvironmentLmdb.layer({ groupId: Node.groupId, mapSizeBytes: Node.mapSizeBytes })
  const { generation } = yield* Effect.provide(
    RaftLogStore.useSync(({ snapshotPointer }) => snapshotPointer()),
    Layer.provide(log, DataDirectoryLock.layer({ directory: copy }))
  )
  const signal = yield* CrashProbe.walk(resolve(copy, "state", String(generation))).pipe(
    ProgressMeter.during(`reading the state of ${directory}`)
  )
  if (signal === undefined || signal === "incomplete") return
  return yield* new SurvivorDamaged({
    directory,
    detail: `reading its file ends in ${signal}`,
    canSkip: false
  })
})

function damageIn(cause: Cause.Cause<unknown>): Error | undefined {
  const error = Cause.squash(cause)
  const isDamage =
    error instanceof StateDamaged ||
    error instanceof SealedStateNotEnabled ||
    StateDamage.isDamage(error)
  return isDamage ? (error as Error) : undefined
}

const explainDamage =
  (directory: string, canSkip: boolean) =>
  <A, E, R>(step: Effect.Effect<A, E, R>): Effect.Effect<A, E | SurvivorDamaged, R> =>
    Effect.catchCause(step, (cause): Effect.Effect<never, E | SurvivorDamaged> => {
      const damage = damageIn(cause)
      if (damage === undefined) return Effect.failCause(cause)
      // Drop the advice after the semicolon, which is meant for a running cluster.
      const detail = damage instanceof StateDamaged ? damage.detail : damage.message.split(";")[0]!
      return Effect.fail(new SurvivorDamaged({ directory, detail, canSkip }))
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

/**
 * Copies the survivor's data directory. Holds that directory's lock meanwhile, so that no node can open it.
 */
const copyDirectory = Effect.fnUntraced(function* (directory: string, copy: string) {
  if (!existsSync(`${directory}/log`)) return yield* new NoNodeInDirectory({ directory })
  const copying = Effect.promise(() =>
    cp(directory, copy, {
      recursive: true,
      mode: constants.COPYFILE_FICLONE,
      filter: (path) => !notCopied.includes(basename(path))
    })
  )
  // `cp` cannot be cancelled. Wait for it even after an interruption, so that the cleanup does not remove the
  // copy while it is still being written.
  yield* Effect.uninterruptible(copying).pipe(
    Effect.provide(DataDirectoryLock.layer({ directory })),
    ProgressMeter.during(`copying ${directory}`)
  )
})

/**
 * Raises the stored commit index to the last log index, so that the replay applies every entry. Returns the
 * log's indexes as they were before this change.
 */
export const takenForCommitted = Effect.gen(function* () {
  const log = yield* RaftLogStore
  const record = (yield* LocalStore).read()
  if (record?.admitted === undefined) return yield* new NeverAMember()
  const lastIndex = log.reader.lastIndex()
  // The node was admitted, but never received an entry.
  if (lastIndex === Position.noIndex) return yield* new NeverAMember()
  const lastTerm = log.reader.term(lastIndex) ?? Position.noTerm
  const hardState = log.hardState()
  const { reader } = yield* StateStore
  const applied = yield* Effect.fromResult(ReplicatedState.appliedOf(reader, Node.groupId))
  const commitIndex = Position.larger(hardState.commit, applied?.index ?? hardState.commit)
  yield* log.persist({ entries: [], hardState: { ...hardState, commit: lastIndex } })
  const { nodeName } = record
  return { nodeName, lastTerm, lastIndex, commitIndex } satisfies Survivor
})
