/**
 * The data directory of this node, held exclusively (SPEC §8).
 *
 * While this service exists, no other process and no other layer of this process has the directory open. The
 * LMDB layers require this service, so they cannot be built while the directory is open elsewhere.
 * Proof: `test/layers/storage/DataDirectoryLock.test.ts`.
 */
import * as Context from "effect/Context"

/** The folder in `--data-dir` that serves as the data directory, if the log is in a database. */
export const databaseCacheName = "database-cache"

export class DataDirectory extends Context.Service<
  DataDirectory,
  {
    /** The absolute path of the existing directory, with symbolic links resolved. */
    readonly path: string
  }
>()("sealog/DataDirectory") {}
