/**
 * Copies a survivor's files for a recovery, and removes the copy afterwards (SPEC §16).
 *
 * A disk keeps the blocks of a removed file. So the copy lies in the target, unless that would bring
 * plaintext to the disk of an encrypted result. It then lies beside the survivor, or where the operator says.
 * Proof: `test/layers/node/restore/WorkingCopy.test.ts`.
 */
import { constants, existsSync, lstatSync, realpathSync, statfsSync, statSync } from "node:fs"
import { cp } from "node:fs/promises"
import { basename, dirname, join, relative, sep } from "node:path"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as ErrorCode from "../../../domain/ErrorCode.ts"
import * as Limits from "../../../domain/Limits.ts"
import * as ReadableError from "../../../domain/ReadableError.ts"
import { DataDirectoryFailure } from "../../../domain/storage/Errors.ts"
import * as FileSystem from "../../../domain/storage/FileSystem.ts"
import { Keystore } from "../../../services/encryption/Keystore.ts"
import * as PathAccess from "../../base/runtime/PathAccess.ts"
import * as KeystoreLive from "../../encryption/keys/KeystoreLive.ts"
import * as ProgressMeter from "../../procedures/ProgressMeter.ts"
import * as Attempt from "../../storage/Attempt.ts"
import * as DataDirectoryLock from "../../storage/DataDirectoryLock.ts"
import * as DataDisks from "../../storage/DataDisks.ts"
import * as LmdbFile from "../../storage/LmdbFile.ts"
import * as LmdbRemoval from "../../storage/LmdbRemoval.ts"
import * as OwnerOnly from "../../storage/OwnerOnly.ts"
import * as OwnFiles from "../../storage/OwnFiles.ts"
import * as StateEnvironmentLmdb from "../../storage/StateEnvironmentLmdb.ts"
import * as CsprngNode from "../CsprngNode.ts"
import * as StoppedNode from "../StoppedNode.ts"
import * as SurvivorFiles from "./SurvivorFiles.ts"

export interface Options {
  /** The data directory of the surviving member. */
  readonly directory: string
  readonly into: string
  /** Leaves out damaged keys instead of failing, and lists them in `lost`. Default: false. */
  readonly skipsDamaged?: boolean | undefined
  /** As in a restore: unless this is false, a KEK encrypts the new store. */
  readonly beginSealed?: boolean | undefined
  /** The operator's place for the copy. */
  readonly workDirectory?: string | undefined
}

/** The recovery has no place for its copy of the survivor's files. Nothing was created. */
export class WorkDirectoryNeeded extends ReadableError.Tagged("WorkDirectoryNeeded")<{
  /** The directory that cannot hold the copy. */
  readonly path: string
  readonly problem: string
}> {
  override get message(): string {
    return `cannot keep the recovery's temporary copy in ${this.path}: ${this.problem}. The copy may hold plaintext, which must not reach the disk of an encrypted store. Files also count as plaintext if they are damaged, or if the KEK is wrong. Pass --work-dir with a directory on another disk or in memory, outside --data-dir and --into`
  }
}

/**
 * Returns the path of the copy. A path that extends its name is free too. `scratch` is such a path in the
 * target. Holds the survivor's lock while it copies, so that no node can open that directory.
 */
export const make = Effect.fnUntraced(function* (options: Options, scratch: string) {
  const { directory } = options
  const hasData = yield* Attempt.inDirectory(
    directory,
    "copy",
    () =>
      StoppedNode.hasLog(directory) ||
      (!PathAccess.isHidden(`${directory}/.`) && StateEnvironmentLmdb.isThere(directory))
  )
  if (!hasData) return yield* StoppedNode.absenceIn(directory)
  return yield* Effect.gen(function* () {
    const folder = yield* chooseFolder(options, scratch)
    const copy = folder === undefined ? scratch : join(folder, "copy")
    yield* Effect.mapError(copyFiles(directory, copy), (cause) =>
      folder !== undefined && ["ENOSPC", "EDQUOT"].includes(String(ErrorCode.of(cause)))
        ? new WorkDirectoryNeeded({ path: dirname(folder), problem: "its disk is full" })
        : new DataDirectoryFailure({ directory, operation: "copy", cause })
    )
    return copy
  }).pipe(Effect.provide(DataDirectoryLock.layer({ directory })))
})

/** Returns an empty folder for the copy, or `undefined` if the copy can lie in the target. */
const chooseFolder = Effect.fnUntraced(function* (options: Options, scratch: string) {
  const { directory, into, workDirectory } = options
  const look = <A>(read: () => A) => Attempt.inDirectory(directory, "copy", read)
  const survivor = yield* look(() => realpathSync(directory))
  const target = yield* look(() => realpathSync(into))
  const disks = yield* look(() =>
    OwnFiles.environmentsIn(survivor).filter(existsSync).map(deviceOf)
  )
  const targetDisk = yield* look(() => deviceOf(target))
  const isTargetUnfit = disks.includes(targetDisk)
    ? Effect.succeed(false)
    : wouldExposePlaintext(options, `${scratch}-link`)
  const name = `${basename(survivor)}.recover.unfinished`
  // A killed recovery may have left its copy here, even if this one needs no such place.
  const beside = join(dirname(survivor), name)
  if (existsSync(beside) && !isWithin(target, beside))
    yield* Effect.ignore(Effect.scoped(claim(beside)))
  if (workDirectory === undefined && !(yield* isTargetUnfit)) return undefined

  const path = workDirectory ?? dirname(survivor)
  const refuse = (problem: string) => new WorkDirectoryNeeded({ path, problem })
  const attempt = <A>(read: () => A) =>
    Effect.try({ try: read, catch: (cause) => refuse(`${cause}`) })
  const parent = yield* attempt(() => realpathSync(path))
  const disk = yield* attempt(() => deviceOf(parent))
  const holder = [survivor, target].find((other) => isWithin(parent, other))
  if (holder !== undefined) return yield* refuse(`it lies within ${holder}`)
  if (workDirectory === undefined && !disks.includes(disk))
    return yield* refuse(`it is not on the disk of ${directory}`)
  if (disk === targetDisk && (yield* isTargetUnfit))
    return yield* refuse(`it is on the disk of ${into}`)
  const folder = join(parent, name)
  const inner = [survivor, target].find((other) => isWithin(other, folder))
  if (inner !== undefined) return yield* refuse(`its folder ${name} holds ${inner}`)
  yield* Effect.mapError(claim(folder), ({ message }) => refuse(message))
  const problem = yield* attempt(() => problemOf(folder, options))
  return problem === undefined ? folder : yield* refuse(problem)
})

const deviceOf = (path: string): number => statSync(path).dev

const isWithin = (path: string, directory: string): boolean =>
  relative(directory, path).split(sep)[0] !== ".."

/** Whether the survivor may hold plaintext, and the result may be encrypted. */
const wouldExposePlaintext = ({ beginSealed, directory }: Options, link: string) =>
  Effect.gen(function* () {
    if (!(yield* Keystore).hasKek) return false
    const { isCutOver, mayHoldPlaintext } = yield* SurvivorFiles.judge(directory, link)
    return mayHoldPlaintext && (beginSealed !== false || isCutOver)
  }).pipe(Effect.provide(Layer.provide(KeystoreLive.layer, CsprngNode.layer), { local: true }))

/** Locks and empties an owner-only folder, and removes it when the scope closes. */
const claim = Effect.fnUntraced(function* (folder: string) {
  const failure = (cause: unknown) =>
    new DataDirectoryFailure({ directory: folder, operation: "create", cause })
  yield* Effect.try({ try: () => makeOwn(folder), catch: failure })
  yield* Layer.build(DataDirectoryLock.layer({ directory: folder }))
  yield* Effect.addFinalizer(() =>
    Effect.catch(LmdbRemoval.remove(folder), (cause) =>
      Effect.logWarning(
        `${folder} may hold plaintext, and could not be removed (${cause}); delete it`
      )
    )
  )
  const copies = OwnFiles.namesIn(folder).filter(isCopy)
  for (const name of copies) yield* Effect.mapError(LmdbRemoval.remove(join(folder, name)), failure)
}, Effect.uninterruptible)

const isCopy = (name: string): boolean => /^copy($|-)/.test(name)

/** The name is predictable, so in a shared directory another user may have taken it. */
function makeOwn(folder: string): void {
  const stats = lstatSync(folder, { throwIfNoEntry: false })
  if (stats === undefined) OwnerOnly.makeDirectory(folder)
  else if (!stats.isDirectory() || stats.uid !== process.geteuid?.() || (stats.mode & 0o077) !== 0)
    throw new Error("it exists, and is not a private directory of this user")
  const other = OwnFiles.namesIn(folder).find(
    (name) => !isCopy(name) && !OwnFiles.fileNames.includes(name)
  )
  if (other !== undefined) throw new Error(`it holds ${other}, which no recovery has left`)
}

/** The room that a replay needs beyond its files, because a node stops before its disk is full. */
const spareBytes = 64 * Limits.mebibyte

/** Returns why the copy could not be replayed in the folder. The operator's own choice may be tight. */
function problemOf(folder: string, options: Options): string | undefined {
  const { bavail, bsize, type } = statfsSync(folder)
  const problem = FileSystem.problemOf({ type, mount: DataDisks.mountOf(folder) })
  if (problem !== undefined || options.workDirectory !== undefined) return problem
  const [logBytes = 0, ...stateBytes] = OwnFiles.environmentsIn(options.directory).map(
    (path) => Attempt.orUndefined(() => statSync(LmdbFile.dataFileOf(path)).size) ?? 0
  )
  // The replay may add the whole log to the state. A salvage copies the files once more.
  const copyBytes = stateBytes.reduce((sum, bytes) => sum + bytes, 2 * logBytes)
  const neededBytes = copyBytes * (options.skipsDamaged === true ? 2 : 1) + spareBytes
  return bavail * bsize < neededBytes
    ? `it needs ${neededBytes} bytes, and ${bavail * bsize} are free`
    : undefined
}

/** Other files, such as an export or a program's own, may be plaintext even beside an encrypted store. */
function isNeeded(directory: string, path: string): boolean {
  const [top = "", ...below] = relative(directory, path).split(sep)
  if (top === "state" && below.length > 0 && !OwnFiles.isState(directory, below.shift()!))
    return false
  if (top === "log" || top === "state") return below.every(OwnFiles.isOwn)
  return below.length === 0 && ["", "NODE-KEY", "PEER-KEYS", OwnFiles.restoreName].includes(top)
}

/** `cp` cannot be cancelled, and must end before the cleanup removes the copy. */
const copyFiles = (directory: string, copy: string): Effect.Effect<void, unknown> =>
  Attempt.promise(() =>
    cp(directory, copy, {
      recursive: true,
      // Through a copied link, the replay would write to the original.
      dereference: true,
      mode: constants.COPYFILE_FICLONE,
      // A hidden file must fail the copy. Otherwise the recovery would take it for lost.
      filter: (path) => isNeeded(directory, path) && PathAccess.mayExist(path)
    })
  ).pipe(Effect.uninterruptible, ProgressMeter.during(`copying ${directory}`))
