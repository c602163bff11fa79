/**
 * The folder of a data directory in which `sealog serve --database` keeps its state (SPEC §25).
 *
 * Proof: `test/e2e/DatabaseTroubles.test.ts`.
 */

import { existsSync, renameSync } from "node:fs"
import { join } from "node:path"
import * as Effect from "effect/Effect"
import { DataDirectoryFailure } from "../../domain/state/Errors.ts"
import { databaseCacheName } from "../../services/storage/DataDirectory.ts"
import * as LmdbRemoval from "./LmdbRemoval.ts"
import * as OwnerOnly from "./OwnerOnly.ts"
import * as OwnFiles from "./OwnFiles.ts"

export const pathIn = (directory: string): string => join(directory, databaseCacheName)

export const isIn = (directory: string): boolean => existsSync(pathIn(directory))

const discardedIn = (directory: string): string => `${pathIn(directory)}.discarded`

const failureOf = (directory: string) => (cause: unknown) =>
  new DataDirectoryFailure({ directory, operation: "prepare the cache", cause })

const attempt = (directory: string, work: () => void): Effect.Effect<void, DataDirectoryFailure> =>
  Effect.try({ try: work, catch: failureOf(directory) })

/** Creates the folder if it is missing, and finishes an interrupted {@link empty}. */
export const prepare: (directory: string) => Effect.Effect<void, DataDirectoryFailure> =
  Effect.fnUntraced(function* (directory) {
    const discarded = discardedIn(directory)
    yield* Effect.mapError(removeNode(discarded), failureOf(directory))
    yield* attempt(directory, () => {
      if (isIn(directory)) return
      // Any files that are left belong to another program, so they get their paths back.
      if (existsSync(discarded)) renameSync(discarded, pathIn(directory))
      else OwnerOnly.makeDirectory(pathIn(directory))
    })
  })

const removeNode = Effect.fnUntraced(function* (path: string) {
  if (!existsSync(path)) return
  yield* Effect.forEach(OwnFiles.environmentsIn(path), LmdbRemoval.removeOwn)
  for (const name of OwnFiles.fileNames) yield* LmdbRemoval.remove(join(path, name))
  yield* Effect.forEach([join(path, "state"), path], LmdbRemoval.removeIfEmpty)
})

/** Renames the folder first, so that a crash leaves no half of a cache. */
export const empty = (directory: string): Effect.Effect<void, DataDirectoryFailure> =>
  Effect.andThen(
    attempt(directory, () => renameSync(pathIn(directory), discardedIn(directory))),
    prepare(directory)
  )
