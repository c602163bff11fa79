/**
 * The folder of a data directory in which `sealog serve --database` keeps its state (SPEC §25).
 *
 * Proof: `test/e2e/DatabaseTroubles.test.ts`.
 */

import { existsSync, lstatSync, readdirSync, renameSync, rmSync } from "node:fs"
import { join } from "node:path"
import * as Effect from "effect/Effect"
import type { DataDirectoryFailure } from "../../domain/storage/Errors.ts"
import { databaseCacheName } from "../../services/storage/DataDirectory.ts"
import * as Attempt from "./Attempt.ts"
import * as OwnerOnly from "./OwnerOnly.ts"
import * as OwnFiles from "./OwnFiles.ts"

export const pathIn = (directory: string): string => join(directory, databaseCacheName)

export const isIn = (directory: string): boolean => existsSync(pathIn(directory))

const discardedIn = (directory: string): string => `${pathIn(directory)}.discarded`

const attempt = (directory: string, work: () => void): Effect.Effect<void, DataDirectoryFailure> =>
  Attempt.inDirectory(directory, "prepare the cache", work)

/** Creates the folder if it is missing, and finishes an interrupted {@link empty}. */
export const prepare = (directory: string): Effect.Effect<void, DataDirectoryFailure> =>
  attempt(directory, () => {
    const discarded = discardedIn(directory)
    removeNode(discarded)
    if (isIn(directory)) return
    // Any files that are left belong to another program, so they get their paths back.
    if (existsSync(discarded)) renameSync(discarded, pathIn(directory))
    else OwnerOnly.makeDirectory(pathIn(directory))
  })

/** Removes `log` whole, because that folder without its file would stop the next takeover. */
function removeNode(path: string): void {
  const remove = (target: string) => rmSync(target, { recursive: true, force: true })
  if (!existsSync(path)) return remove(path)
  for (const name of ["log", "state", ...OwnFiles.fileNames]) remove(join(path, name))
  if (lstatSync(path).isSymbolicLink() || readdirSync(path).length === 0) remove(path)
}

/** Renames the folder first, so that a crash leaves no half of a cache. */
export const empty = (directory: string): Effect.Effect<void, DataDirectoryFailure> =>
  Effect.andThen(
    attempt(directory, () => renameSync(pathIn(directory), discardedIn(directory))),
    prepare(directory)
  )
