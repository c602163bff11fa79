/**
 * Creates and replaces the files of an LMDB environment in a crash-safe way (SPEC §8, §17).
 *
 * A crash can leave a new LMDB file incomplete, so an environment gets its final name only after it is fully
 * on disk. If such an environment later has no data file, this module reports the file as lost. Without that
 * check, LMDB would silently recreate the file, and the node would start with an empty environment.
 * Proof: `test/layers/storage/LmdbEnvironment.test.ts`, `test/e2e/MainThread.test.ts`, `test/power-loss`.
 */

import {
  closeSync,
  existsSync,
  fsync,
  openSync,
  readdirSync,
  renameSync,
  rmSync,
  statSync,
  writeFileSync
} from "node:fs"
import { dirname, join } from "node:path"
import { damageAdvice } from "../../domain/base/bytes/Errors.ts"
import { FileDamaged } from "../../domain/replication/integrity/StateDamage.ts"
import * as DataDisks from "./DataDisks.ts"
import * as OwnerOnly from "./OwnerOnly.ts"
import * as OwnFiles from "./OwnFiles.ts"
import * as Underway from "./Underway.ts"

/**
 * Creates an environment at `path` if none exists. The environment is built under a temporary name, and
 * renamed when it is complete. A power loss can leave the temporary directory behind. `make` must close
 * everything that it opens, and need not sync.
 */
export async function ensure(path: string, make: (path: string) => Promise<void>): Promise<void> {
  if (existsSync(path)) {
    if (isEmptyDisk(path)) await makeOnDisk(path, make)
    return
  }
  await makeParent(dirname(path))
  const unfinished = `${path}${unfinishedSuffix}`
  await makeFresh(unfinished, make)
  renameSync(unfinished, path)
  await sync(dirname(path))
}

const unfinishedSuffix = ".unfinished"

async function makeFresh(path: string, make: (path: string) => Promise<void>): Promise<void> {
  // An earlier attempt has stored no rows.
  rmSync(path, { recursive: true, force: true })
  makeEmpty(path)
  await make(path)
  await sync(dataFileOf(path))
  await sync(path)
}

/** Creates a directory with the empty files of an environment. */
export function makeEmpty(path: string): void {
  OwnerOnly.makeDirectory(path)
  OwnerOnly.makeFile(dataFileOf(path))
  OwnerOnly.makeFile(lockFileOf(path))
}

/**
 * Creates the environment at a `path` that is a mount point. A rename cannot replace a mount point, so the
 * data file is built in a subdirectory and then moved up.
 */
async function makeOnDisk(path: string, make: (path: string) => Promise<void>): Promise<void> {
  const unfinished = join(path, `new${unfinishedSuffix}`)
  await makeFresh(unfinished, make)
  renameSync(dataFileOf(unfinished), dataFileOf(path))
  await sync(path)
  rmSync(unfinished, { recursive: true })
}

/**
 * The directory in which a replacement for the environment's data file is built. It is inside `path`, because
 * `path` may be a mount point, and a file cannot be renamed across disks.
 */
export const successorOf = (path: string): string => join(path, `successor${unfinishedSuffix}`)

/**
 * Replaces the environment's file with the file of its successor, which must already be synced.
 *
 * Open handles to the new file stay valid. The function is synchronous, so the caller can switch to the new
 * handle before any other code runs. The caller must sync `path` before it commits to the new file.
 */
export function succeed(path: string): void {
  renameSync(dataFileOf(successorOf(path)), dataFileOf(path))
  renameSync(lockFileOf(successorOf(path)), lockFileOf(path))
}

/** Lists the paths of the unfinished files that a crash left in an environment. */
export const unfinishedIn = (path: string): ReadonlyArray<string> =>
  (existsSync(path) ? readdirSync(path) : [])
    .filter((name) => OwnFiles.isUnfinished(name) && !Underway.keptNames.includes(name))
    .map((name) => join(path, name))

/**
 * Returns whether `path` is an empty mount point, where a new environment may be created. Any other empty
 * directory is a sign that the data file was lost, so no environment is created there.
 */
const isEmptyDisk = (path: string): boolean =>
  readdirSync(path).every((name) => OwnFiles.isIncidental(name) || OwnFiles.isUnfinished(name)) &&
  DataDisks.isApart(path)

async function makeParent(path: string): Promise<void> {
  if (existsSync(path)) return
  OwnerOnly.makeDirectory(path)
  await sync(dirname(path))
}

export const dataFileOf = (path: string): string => join(path, "data.mdb")

/** The path of LMDB's lock file, which lists readers and writers. A missing lock file is recreated. */
export const lockFileOf = (path: string): string => join(path, "lock.mdb")

/** Throws if the data file is missing or empty, because LMDB would silently create a new one. */
export function requireNotEmpty(path: string): void {
  const file = dataFileOf(path)
  const size = statSync(file, { throwIfNoEntry: false })?.size
  if (size !== undefined && size > 0) return
  throw damaged(file, size === undefined ? "it is missing, or its disk is not mounted" : "empty")
}

/** Builds the error for a data file that cannot be used. */
export const damaged = (file: string, reason: string): FileDamaged =>
  new FileDamaged(`${file} is damaged (${reason})`, damageAdvice)

/** Syncs a file or a directory. LMDB flushes its own file, but not the directory entries that lead to it. */
export const sync = (path: string): Promise<void> => syncAfter(path, "r", () => {})

/** Creates or overwrites a small, owner-only file, and syncs its content. */
export const writeAndSync = (path: string, content: Uint8Array | string): Promise<void> =>
  syncAfter(path, "w", (descriptor) => writeFileSync(descriptor, content))

/** Syncs on a worker thread, so that a node on a slow disk keeps answering. */
async function syncAfter(path: string, flags: string, write: (descriptor: number) => void) {
  const descriptor = openSync(path, flags, 0o600)
  try {
    write(descriptor)
    await new Promise<void>((resolve, reject) =>
      fsync(descriptor, (error) => (error ? reject(error) : resolve()))
    )
  } finally {
    closeSync(descriptor)
  }
}

/** Opens a file for the time of `use`. A new file is owner-only. */
export function withFile<A>(path: string, flags: string, use: (descriptor: number) => A): A {
  const descriptor = openSync(path, flags, 0o600)
  try {
    return use(descriptor)
  } finally {
    closeSync(descriptor)
  }
}
