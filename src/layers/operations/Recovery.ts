/**
 * `sealog recover`: a new cluster from the directory of one member that is left of a lost majority (SPEC
 * §16).
 *
 * All that it holds is kept, also what nobody can say whether it was acknowledged: an entry too many is a
 * write that its client has repeated, one too few a write that is lost. It is brought up to the end of its
 * log in a copy, so that its own directory stays as it is.
 *
 * What must never happen: a result that claims entries which could not be applied. Proof:
 * `test/e2e/Recover.test.ts`, `test/security/RecoverHalted.test.ts`.
 */
import { constants, existsSync, rmSync } from "node:fs"
import { cp } from "node:fs/promises"
import { basename } from "node:path"
import * as Data from "effect/Data"
import * as Effect from "effect/Effect"
import * as References from "effect/References"
import { ApplyFailed } from "../../domain/apply/Errors.ts"
import * as ReplicatedState from "../../domain/apply/ReplicatedState.ts"
import { RaftUnwrapFailed } from "../../domain/encryption/Errors.ts"
import type { LogIndex, NodeName, Term } from "../../domain/Ids.ts"
import * as Position from "../../domain/raft/Position.ts"
import { NoNodeInDirectory } from "../../domain/state/Errors.ts"
import { AppliedState } from "../../services/engine/AppliedState.ts"
import { RaftEngine } from "../../services/engine/RaftEngine.ts"
import { SnapshotSaver } from "../../services/engine/SnapshotSaver.ts"
import { LocalStore } from "../../services/storage/LocalStore.ts"
import { RaftLogStore } from "../../services/storage/RaftLogStore.ts"
import { StateStore } from "../../services/storage/StateStore.ts"
import * as Node from "../node/Node.ts"
import * as LocalSocket from "../socket/LocalSocket.ts"
import * as Ballast from "../storage/Ballast.ts"
import * as DataDirectoryLock from "../storage/DataDirectoryLock.ts"
import * as ProgressMeter from "./ProgressMeter.ts"
import * as SnapshotRestore from "./SnapshotRestore.ts"

export interface Options {
  /** Of the member that is left. */
  readonly directory: string
  readonly into: string
  readonly keepsAccess: boolean
}

/** What the log of that member said. */
export interface Survivor {
  readonly nodeName: NodeName
  readonly lastTerm: Term
  readonly lastIndex: LogIndex
  /** Up to here entries count for certain; it may be more, since that is not written down each time. */
  readonly commitIndex: LogIndex
}

export class NeverAMember extends Data.TaggedError("NeverAMember") {
  override get message() {
    return "that node has received nothing of a cluster, and has nothing to recover; take another one"
  }
}

/** The new cluster is made, and lacks the last entries of the survivor. */
export class RecoveryIncomplete extends Data.TaggedError("RecoveryIncomplete")<{
  readonly directory: string
  readonly nodeName: NodeName
  readonly missingFrom: LogIndex
  readonly missingTo: LogIndex
  readonly cause: Error
}> {
  override get message() {
    const { cause, directory, missingFrom, missingTo, nodeName } = this
    return `${directory} lacks entries ${missingFrom} to ${missingTo} of ${nodeName}: ${cause.message}; recover the other members that are left, and use this directory only if none has more`
  }
}

const notCopied = [Ballast.fileName, LocalSocket.fileName, "LOCK"]

export const recover = Effect.fnUntraced(function* ({ directory, into, keepsAccess }: Options) {
  yield* SnapshotRestore.requireUnused(into)
  const copy = `${into}.recovering-${process.pid}`
  yield* Effect.acquireRelease(copied(directory, copy), () =>
    Effect.sync(() => rmSync(copy, { recursive: true, force: true }))
  )
  const survivor = yield* takenForCommitted.pipe(
    Effect.provide(Node.storesOffline({ directory: copy })),
    Effect.scoped
  )
  const { nodeName } = survivor
  const restored = yield* Effect.gen(function* () {
    const halt = yield* replay
    const kept = (yield* AppliedState).position
    const bytes = yield* Effect.flatMap(SnapshotSaver, ({ saveOwn }) => saveOwn)
    const input = { name: directory, bytes, isRepeatable: false }
    const made = yield* SnapshotRestore.restore({ input, directory: into, nodeName, keepsAccess })
    return { ...made, halt, kept }
  }).pipe(
    Effect.provide(Node.layerCutOff({ directory: copy, nodeName })),
    Effect.scoped,
    silently,
    ProgressMeter.during(`makes a new cluster of what ${nodeName} has`)
  )
  const { halt: cause, kept } = restored
  if (cause === undefined) return { ...restored, survivor, incomplete: undefined }
  const missing = { missingFrom: Position.after(kept.index), missingTo: survivor.lastIndex }
  const incomplete = new RecoveryIncomplete({ directory: into, nodeName, ...missing, cause })
  return { ...restored, survivor, incomplete }
})

/**
 * Applies the log as far as possible. Returns what stopped it at an entry that can never be applied, and
 * fails with any other halt, which another attempt may avoid.
 */
export const replay = Effect.gen(function* () {
  const engine = yield* RaftEngine
  // Returns after a halt too.
  yield* engine.replayed
  if (engine.halted() === undefined) return undefined
  const halt = yield* Effect.flip(engine.stopped)
  return halt instanceof ApplyFailed || halt instanceof RaftUnwrapFailed
    ? halt
    : yield* Effect.fail(halt)
})

/** What a node says of itself while it lives for a moment is nothing to its operator. */
const silently = Effect.provideService(References.MinimumLogLevel, "None")

/** Nobody else may have it meanwhile. */
const copied = Effect.fnUntraced(function* (directory: string, copy: string) {
  if (!existsSync(`${directory}/log`)) return yield* new NoNodeInDirectory({ directory })
  const copying = Effect.promise(() =>
    cp(directory, copy, {
      recursive: true,
      mode: constants.COPYFILE_FICLONE,
      filter: (path) => !notCopied.includes(basename(path))
    })
  )
  // Nothing is removed while it is written.
  yield* Effect.uninterruptible(copying).pipe(
    Effect.provide(DataDirectoryLock.layer({ directory })),
    ProgressMeter.during(`copies ${directory}`)
  )
})

/** Lets the node of these stores take all of its log for committed. */
export const takenForCommitted = Effect.gen(function* () {
  const log = yield* RaftLogStore
  const record = (yield* LocalStore).read()
  if (record?.admitted === undefined) return yield* new NeverAMember()
  const lastIndex = log.reader.lastIndex()
  // It was let in, and then nobody had time for it.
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
