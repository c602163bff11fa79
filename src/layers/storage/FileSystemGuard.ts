/**
 * Refuses a data directory on a file system that cannot make a commit durable (SPEC §17).
 *
 * The guard checks the type and options of each mount. It also writes and syncs a test file, and syncs the
 * directory. If any of these steps fails, the node does not start. The guard runs after the lock is taken and
 * before the environments are opened.
 * Proof: `test/layers/storage/FileSystemGuard.test.ts`, `test/e2e/StartUpGuards.test.ts`.
 */
import { rmSync, statfsSync } from "node:fs"
import { join } from "node:path"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import { FileSystemNotDurable } from "../../domain/storage/Errors.ts"
import * as FileSystem from "../../domain/storage/FileSystem.ts"
import { DataDirectory } from "../../services/storage/DataDirectory.ts"
import { FreeSpace } from "../../services/storage/FreeSpace.ts"
import * as DataDisks from "./DataDisks.ts"
import * as LmdbFile from "./LmdbFile.ts"

/**
 * Provides the same `DataDirectory` that it receives, but only after the checks have passed. It waits for
 * `FreeSpace` first, so that a full disk is reported as full, and not as a failed test write.
 */
export const layer: Layer.Layer<DataDirectory, FileSystemNotDurable, DataDirectory | FreeSpace> =
  Layer.effect(
    DataDirectory,
    Effect.gen(function* () {
      const directory = yield* DataDirectory
      yield* FreeSpace
      const { path } = directory
      const disks = yield* attempt(path, "look at the file system", () => DataDisks.pathsOf(path))
      for (const disk of disks) {
        yield* checkMount(disk)
        yield* probe(disk)
      }
      return directory
    })
  )

const checkMount = Effect.fnUntraced(function* (directory: string) {
  const { type } = yield* attempt(directory, "look at the file system", () => statfsSync(directory))
  const problem = FileSystem.problemOf({ type, mount: DataDisks.mountOf(directory) })
  if (problem !== undefined) {
    return yield* new FileSystemNotDurable({ directory, operation: "mount", cause: problem })
  }
})

/** The name of the test file. If a killed process leaves the file behind, the next start overwrites it. */
const probeName = "PROBE"

const probe = Effect.fnUntraced(function* (directory: string) {
  const path = join(directory, probeName)
  yield* attempt(directory, "write and sync a file", () => LmdbFile.writeAndSync(path, "durable?"))
  yield* attempt(directory, "sync a directory", () => {
    rmSync(path)
    return LmdbFile.sync(directory)
  })
})

const attempt = <A>(directory: string, operation: string, body: () => A | Promise<A>) =>
  Effect.tryPromise({
    try: async () => body(),
    catch: (cause) => new FileSystemNotDurable({ directory, operation, cause })
  }).pipe(Effect.uninterruptible)
