/**
 * Compares the open log and state with the files that their paths lead to (SPEC §17).
 *
 * LMDB hides its descriptors, so this module keeps one of its own for each `data.mdb`. It never opens `LOCK`
 * or `lock.mdb`, because closing such a descriptor would drop the process's locks.
 * Proof: `test/layers/storage/OpenFilesStat.test.ts`,
 * `test/layers/replication/integrity/RestartCheck.test.ts`.
 */
import { type BigIntStats, closeSync, fstat, fstatSync, openSync } from "node:fs"
import { stat } from "node:fs/promises"
import { join, relative, resolve } from "node:path"
import { promisify } from "node:util"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Result from "effect/Result"
import * as ErrorCode from "../../domain/ErrorCode.ts"
import { DataDirectory } from "../../services/storage/DataDirectory.ts"
import { type Detached, OpenFiles } from "../../services/storage/OpenFiles.ts"
import { orUndefined } from "./Attempt.ts"

export type Stats = Pick<BigIntStats, "ctimeNs" | "dev" | "ino" | "mtimeNs" | "nlink" | "size">

/** The system calls, replaceable in tests. */
export interface Sources {
  readonly stat: (path: string) => Promise<Stats>
  readonly fstat: (descriptor: number) => Promise<Stats>
}

export const system: Sources = {
  stat: (path) => stat(path, { bigint: true }),
  fstat: (descriptor) => promisify(fstat)(descriptor, { bigint: true })
}

interface OpenFile {
  /** The path that the node uses, and the path that a start would use if the directory is behind a link. */
  readonly paths: ReadonlySet<string>
  /** Absent if the file could not be opened. Only a missing path is noticed then. */
  readonly handle: { readonly descriptor: number; readonly stats: Stats } | undefined
  /** The last known answer. */
  loss?: Loss | undefined
}

interface Loss {
  readonly path: string
  readonly isDeleted: boolean
}

/** `directory` is the path as configured. */
export const layer = (
  { directory }: { readonly directory: string },
  sources: Sources = system
): Layer.Layer<never, never, DataDirectory> =>
  Layer.effect(
    OpenFiles,
    Effect.gen(function* () {
      const { path: resolved } = yield* DataDirectory
      const configured = resolve(directory)
      const files = new Map<string, OpenFile>()
      const forget = (environment: string): void => {
        const handle = files.get(environment)?.handle
        files.delete(environment)
        if (handle !== undefined) Result.try(() => closeSync(handle.descriptor))
      }
      yield* Effect.addFinalizer(() => Effect.sync(() => environments.forEach(forget)))
      const follow: OpenFiles["follow"] = (environment, path) => {
        forget(environment)
        const paths = new Set([path, join(configured, relative(resolved, path))])
        files.set(environment, { paths, handle: handleOf(path) })
      }
      return { follow, check: Effect.promise(() => findDetached(files, sources)) }
    })
  )

const environments = ["log", "state"] as const

const handleOf = (path: string): OpenFile["handle"] =>
  orUndefined(() => {
    const descriptor = openSync(path, "r")
    return { descriptor, stats: fstatSync(descriptor, { bigint: true }) }
  })

async function findDetached(
  files: ReadonlyMap<string, OpenFile>,
  sources: Sources
): Promise<Detached | undefined> {
  for (const environment of environments) {
    const file = files.get(environment)
    if (file === undefined) continue
    file.loss = await lossOf(file, sources).catch(() => file.loss)
    // The node itself may have replaced the file meanwhile.
    if (file.loss === undefined || files.get(environment) !== file) continue
    const { isDeleted, path } = file.loss
    const fate = isDeleted ? "was deleted" : "was moved, replaced or covered by a mount"
    return {
      detail: `the open ${environment} file ${path} ${fate}`,
      isLogDeleted: isDeleted && environment === "log"
    }
  }
  return undefined
}

/** Rejects if the answer cannot be known. */
async function lossOf({ handle, paths }: OpenFile, sources: Sources): Promise<Loss | undefined> {
  for (const path of paths) {
    const statPath = () => sources.stat(path).catch(unlessMissing)
    const first = await statPath()
    if (first !== undefined && (handle === undefined || isSameInode(first, handle.stats))) continue
    const statOpen = async () => handle && sources.fstat(handle.descriptor).catch(unlessMissing)
    const [before, named, after] = [await statOpen(), await statPath(), await statOpen()]
    if (named && (!before || !after || mayBeSame(before, named, after))) continue
    // Some file systems report no links for any file.
    return { path, isDeleted: after?.nlink === 0n && handle?.stats.nlink !== 0n }
  }
  return undefined
}

const isSameInode = (one: Stats, other: Stats): boolean =>
  one.dev === other.dev && one.ino === other.ino

/**
 * Some file systems change their inode numbers, so another number alone proves nothing. The node may be
 * writing, so the named file is compared with the open file both before and after.
 */
const mayBeSame = (before: Stats, named: Stats, after: Stats): boolean =>
  isSameInode(named, after) ||
  (["ctimeNs", "mtimeNs", "nlink", "size"] as const).every(
    (field) => (named[field] - before[field]) * (after[field] - named[field]) >= 0n
  )

function unlessMissing(error: unknown): undefined {
  const code = ErrorCode.of(error)
  if (code !== "ENOENT" && code !== "ENOTDIR") throw error
}
