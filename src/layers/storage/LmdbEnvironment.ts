/**
 * Opens and closes an LMDB environment (SPEC §8).
 *
 * The log and the state must use the same LMDB options. The options were chosen by measuring, or by reading
 * the lmdb-js source. Never enable the value cache (`cache`) or the key and value encodings of lmdb-js. Never
 * enable `noMemInit`, because uninitialized pages could leak process memory to disk.
 * Proof: `test/layers/storage/LmdbEnvironment.test.ts`, and the contract suites of the stores.
 */

import { constants } from "node:os"
import { dirname, join } from "node:path"
import * as Effect from "effect/Effect"
import type * as Scope from "effect/Scope"
import type { Database, RootDatabase } from "lmdb"
import * as lmdb from "lmdb"
import * as ErrorCode from "../../domain/ErrorCode.ts"
import type { StateGeneration } from "../../domain/Ids.ts"
import * as Limits from "../../domain/Limits.ts"
import { hasCorruptionCode } from "../../domain/replication/integrity/StateDamage.ts"
import { DataDirectoryFailure } from "../../domain/storage/Errors.ts"
import * as PathAccess from "../base/runtime/PathAccess.ts"
import * as Attempt from "./Attempt.ts"
import * as CloseOnExec from "./CloseOnExec.ts"
import { sayOnce } from "./LmdbFailure.ts"
import * as LmdbFile from "./LmdbFile.ts"
import * as LmdbHeader from "./LmdbHeader.ts"
import * as LmdbRemoval from "./LmdbRemoval.ts"
import * as OwnerOnly from "./OwnerOnly.ts"

/** Keys and values are bytes; keys are compared as unsigned bytes. */
export type TableDatabase = Database<Uint8Array, Uint8Array>

export interface Options<Name extends string> {
  /** The data directory. */
  readonly directory: string
  readonly environment: "log" | "state"
  /** The state's generation. The state is stored in `state/<generation>`, and the log in `log`. */
  readonly generation?: StateGeneration | undefined
  /** Whether the environment may be created if it does not exist. Defaults to true. */
  readonly isMade?: (() => boolean) | undefined
  readonly tables: ReadonlyArray<Name>
  /** The initial size of the memory map. It takes no disk space, and lmdb-js enlarges it when it is full. */
  readonly mapSizeBytes: number
}

export interface LmdbEnvironment<Name extends string> {
  readonly root: RootDatabase<Uint8Array, Uint8Array>
  readonly tables: Readonly<Record<Name, TableDatabase>>
}

/**
 * Opens an environment. When the scope closes, waits for pending writes, flushes them, and closes the
 * environment.
 */
export const acquire = <Name extends string>(
  options: Options<Name>
): Effect.Effect<LmdbEnvironment<Name>, DataDirectoryFailure, Scope.Scope> =>
  Effect.acquireRelease(
    Effect.mapError(
      openOrCreate(options),
      (cause) =>
        new DataDirectoryFailure({
          directory: options.directory,
          operation: `open ${options.environment}`,
          cause: explainMapping(cause, options.mapSizeBytes)
        })
    ),
    ({ root }) => flushAndClose(options.environment, root)
  )

/** LMDB reports a limit on the address space as if memory were short. */
const explainMapping = (cause: unknown, mapSizeBytes: number): unknown =>
  ErrorCode.of(cause) === constants.errno.ENOMEM
    ? new Error(
        `${(cause as Error).message}: each database file needs ${mapSizeBytes / 2 ** 30} GiB of address space, though not of memory; remove any limit set by \`ulimit -v\` or LimitAS=`,
        { cause }
      )
    : cause

const flushAndClose = (environment: string, root: RootDatabase<Uint8Array, Uint8Array>) =>
  sync(root).pipe(
    Effect.catch((cause) =>
      Effect.logError(`the ${environment} could not be flushed to disk before it was closed`, cause)
    ),
    Effect.andThen(Effect.promise(() => close(root)))
  )

/**
 * Closes an environment, and lets the garbage collector have it. lmdb-js keeps every table in `allDbs` under
 * its folder's name, even after a close. Each generation of the state has a new name, so that map would grow.
 */
async function close(root: RootDatabase<Uint8Array, Uint8Array>): Promise<void> {
  await root.close()
  // The type declarations of lmdb-js omit `allDbs` and `env`.
  const { allDbs } = lmdb as unknown as { readonly allDbs: Map<string, object> }
  for (const [name, table] of allDbs) {
    if (Reflect.get(table, "env") === Reflect.get(root, "env")) allDbs.delete(name)
  }
}

/**
 * Creates an empty environment whose file can later replace the file of the open environment. Discards any
 * earlier attempt. Closing the scope flushes and closes the new environment.
 */
export const acquireSuccessor = <Name extends string>(
  options: Options<Name>
): Effect.Effect<LmdbEnvironment<Name>, unknown, Scope.Scope> => {
  const successor = LmdbFile.successorOf(pathOf(options))
  const create = Attempt.promise(async () => {
    LmdbFile.makeEmpty(successor)
    await makeTables(successor, options)
    return openAt(successor, options)
  })
  return Effect.acquireRelease(Effect.andThen(LmdbRemoval.remove(successor), create), ({ root }) =>
    flushAndClose(options.environment, root)
  )
}

/**
 * Returns when every earlier commit is on disk. The `flushed` promise of lmdb-js is not enough: it waits for
 * queued puts, and ignores synchronous transactions.
 */
export const sync = (root: RootDatabase<Uint8Array, Uint8Array>): Effect.Effect<void, unknown> =>
  Effect.callback((resume) => {
    const done = (error?: unknown) =>
      resume(error === undefined || error === null ? Effect.void : Effect.fail(error))
    try {
      // lmdb-js calls back after `mdb_env_sync` has run on a worker thread. The type declarations of lmdb-js
      // omit the callback.
      const environment: { readonly sync: (callback: typeof done) => void } = root as never
      environment.sync(done)
    } catch (error) {
      done(error)
    }
  })

/** The table statistics that this module uses. LMDB reads them from the root of the table's tree. */
interface Stats {
  readonly entryCount: number
  readonly pageSize: number
  readonly treeBranchPageCount: number
  readonly treeLeafPageCount: number
  readonly overflowPages: number
}

export const rowCountOf = (table: TableDatabase): number => (table.getStats() as Stats).entryCount

/** Returns the disk space that a table's rows use, excluding free pages. */
export function treeBytesOf(table: TableDatabase): number {
  const stats = table.getStats() as Stats
  const { overflowPages, pageSize, treeBranchPageCount, treeLeafPageCount } = stats
  return (treeBranchPageCount + treeLeafPageCount + overflowPages) * pageSize
}

/** Returns the directory of an environment. */
export const pathOf = ({
  directory,
  environment,
  generation
}: Pick<Options<string>, "directory" | "environment" | "generation">): string =>
  generation === undefined
    ? join(directory, environment)
    : join(directory, environment, String(generation))

const openOrCreate = Effect.fnUntraced(function* <Name extends string>(options: Options<Name>) {
  const { directory, isMade = () => true } = options
  const path = pathOf(options)
  const unfinished = yield* Attempt.promise(async () => {
    if (isMade()) await LmdbFile.ensure(path, (fresh) => makeTables(fresh, options))
    return LmdbFile.unfinishedIn(path)
  })
  for (const leftover of unfinished) yield* LmdbRemoval.remove(leftover)
  return yield* Attempt.promise(async () => {
    const environment = openFile(path, options)
    try {
      // Sync the parent directories too, because LMDB syncs only the file itself.
      for (const ancestor of new Set([path, dirname(path), directory]))
        await LmdbFile.sync(ancestor)
    } catch (error) {
      await close(environment.root)
      throw error
    }
    return environment
  })
})

/** lmdb-js commits each new table on the main thread, so these commits skip the sync. The caller syncs. */
const makeTables = <Name extends string>(path: string, options: Options<Name>): Promise<void> =>
  close(openAt(path, options, { noSync: true }).root)

/** LMDB's error codes for "not an LMDB file" and "wrong format version". */
const damageCodes: ReadonlySet<unknown> = new Set([-30793, -30794])

/** Opens an environment that has a data file. Never creates the file. */
function openFile<Name extends string>(
  path: string,
  options: Options<Name>
): LmdbEnvironment<Name> {
  LmdbFile.requireNotEmpty(path)
  const file = LmdbFile.dataFileOf(path)
  LmdbHeader.check(file, options.environment)
  OwnerOnly.makeFile(LmdbFile.lockFileOf(path))
  try {
    return openAt(path, options)
  } catch (cause) {
    // LMDB's own error names no file.
    if (ErrorCode.of(cause) === constants.errno.EACCES)
      throw PathAccess.denialAmong(file, LmdbFile.lockFileOf(path)) ?? cause
    const isDamage = damageCodes.has(ErrorCode.of(cause)) || hasCorruptionCode(cause)
    throw isDamage ? LmdbFile.damaged(file, (cause as Error).message) : cause
  }
}

function openAt<Name extends string>(
  path: string,
  options: Pick<Options<Name>, "tables" | "mapSizeBytes">,
  { noSync = false } = {}
): LmdbEnvironment<Name> {
  const root = lmdb.open<Uint8Array, Uint8Array>({
    path,
    noSubdir: false,
    maxDbs: options.tables.length,
    mapSize: options.mapSizeBytes,
    pageSize: Limits.lmdbPageBytes,
    // A commit must be durable by the time it is reported as successful. With `overlappingSync`, a commit
    // would stay visible after its sync had failed. Later commits would then be accepted, and a flush would
    // wait forever.
    overlappingSync: false,
    noSync,
    ...tableOptions
  })
  sayOnce(root)
  try {
    CloseOnExec.mark(LmdbFile.dataFileOf(path))
    checkTableNames(path, root, options.tables)
    const tables = Object.fromEntries(
      options.tables.map((name) => [
        name,
        root.openDB<Uint8Array, Uint8Array>({ name, ...tableOptions })
      ])
    )
    return { root, tables: tables as Record<Name, TableDatabase> }
  } catch (error) {
    // An open file would keep its disk space after a rebuild has removed it.
    close(root).catch(() => {})
    throw error
  }
}

/**
 * Throws if a table's name is damaged, because LMDB would create an empty table in its place. A file of
 * another release can have fewer or more tables, but not both.
 */
function checkTableNames(
  path: string,
  root: RootDatabase<Uint8Array, Uint8Array>,
  expected: ReadonlyArray<string>
): void {
  const names = Array.from(root.getKeys({ limit: 64 }), (key) =>
    Buffer.from(key).toString().replace(/\0$/, "")
  )
  const knownCount = expected.filter((name) => names.includes(name)).length
  if (knownCount < expected.length && knownCount < rowCountOf(root)) {
    throw LmdbFile.damaged(LmdbFile.dataFileOf(path), "a table has lost its name")
  }
}

const tableOptions = {
  keyEncoding: "binary",
  encoding: "binary",
  cache: false,
  noMemInit: false,
  compression: false
} as const
