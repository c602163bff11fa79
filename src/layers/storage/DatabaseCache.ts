/**
 * The folder of a data directory in which `sealog serve --database` keeps its state (SPEC §25).
 *
 * Proof: `test/e2e/DatabaseTroubles.test.ts`.
 */
import { existsSync, renameSync, rmSync } from "node:fs"
import { join } from "node:path"
import * as Effect from "effect/Effect"
import { DataDirectoryFailure } from "../../domain/state/Errors.ts"
import { databaseCacheName } from "../../services/storage/DataDirectory.ts"
import * as OwnerOnly from "./OwnerOnly.ts"

export const pathIn = (directory: string): string => join(directory, databaseCacheName)

export const isIn = (directory: string): boolean => existsSync(pathIn(directory))

const discardedIn = (directory: string): string => `${pathIn(directory)}.discarded`

const attempt = (directory: string, work: () => void): Effect.Effect<void, DataDirectoryFailure> =>
  Effect.try({
    try: work,
    catch: (cause) => new DataDirectoryFailure({ directory, operation: "prepare the cache", cause })
  })

/** Creates the folder if it is missing, and removes what an interrupted {@link empty} has left. */
export const prepare = (directory: string): Effect.Effect<void, DataDirectoryFailure> =>
  attempt(directory, () => {
    rmSync(discardedIn(directory), { recursive: true, force: true })
    if (!isIn(directory)) OwnerOnly.makeDirectory(pathIn(directory))
  })

/** Renames the folder first, so that a crash leaves no half of a cache. */
export const empty = (directory: string): Effect.Effect<void, DataDirectoryFailure> =>
  Effect.andThen(
    attempt(directory, () => renameSync(pathIn(directory), discardedIn(directory))),
    prepare(directory)
  )
