/**
 * Stores the log in LMDB. The tables `entries`, `meta` and `local` are in one file, so that one commit can
 * write both entries and hard state (SPEC §8).
 *
 * The node's state is in a separate file. If the log and the state shared a file, every sync of the log would
 * also have to write the state's changed pages, which are scattered across the disk.
 *
 * A commit returns only after it is flushed. All writes of a commit are issued in one turn of the event loop,
 * because lmdb-js makes each turn a separate transaction. A value's buffer must not change until the commit
 * ends, because LMDB reads the buffer directly from another thread.
 * Proof: `test/layers/storage/LmdbStores.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import type { GroupId } from "../../domain/Ids.ts"
import { invariant } from "../../domain/Invariant.ts"
import type { DataDirectoryFailure } from "../../domain/state/Errors.ts"
import * as FileCreationRecord from "../../domain/state/FileCreationRecord.ts"
import { DataDirectory } from "../../services/storage/DataDirectory.ts"
import type { FreeSpace } from "../../services/storage/FreeSpace.ts"
import type { LocalStore } from "../../services/storage/LocalStore.ts"
import type { RaftLogStore } from "../../services/storage/RaftLogStore.ts"
import { causeOf, observeLater } from "./LmdbFailure.ts"
import * as LogEnvironment from "./LogEnvironment.ts"
import * as LogFileLmdb from "./LogFileLmdb.ts"
import * as LogRowsLmdb from "./LogRowsLmdb.ts"
import * as StateEnvironmentLmdb from "./StateEnvironmentLmdb.ts"

export interface Options extends LogEnvironment.Opening {
  readonly groupId: GroupId
  /** The initial size of the log's memory map. It takes no disk space, and grows when it is full. */
  readonly mapSizeBytes: number
  /** Returns a failure if the disk is too full for a commit (SPEC §8). By default, space is not checked. */
  readonly shortage?: FreeSpace["Service"]["shortage"] | undefined
  /** Wraps the tables, to intercept the log's reads and writes. */
  readonly over?: ((tables: LogEnvironment.LogTables) => LogEnvironment.LogTables) | undefined
}

export const layer = (
  options: Options
): Layer.Layer<
  RaftLogStore | LocalStore,
  DataDirectoryFailure | LogEnvironment.OpenFailure,
  DataDirectory
> =>
  Layer.effectContext(
    Effect.gen(function* () {
      const { path } = yield* DataDirectory
      const opening = LogFileLmdb.open({
        directory: path,
        environment: "log",
        isMade: () => !StateEnvironmentLmdb.isThere(path),
        tables: LogFileLmdb.tableNames,
        mapSizeBytes: options.mapSizeBytes
      })
      const file = yield* Effect.acquireRelease(opening, ({ close }) => close)
      const { groupId, over = (tables) => tables, shortage } = options
      return yield* LogEnvironment.make(groupId, over(logTables(file, shortage)), options)
    })
  )

function logTables(
  file: LogFileLmdb.LogFile,
  shortage: Options["shortage"] = () => undefined
): LogEnvironment.LogTables {
  const tableOf = (name: LogEnvironment.RecordName) =>
    name === "local" ? file.tables.local : file.tables.meta

  /**
   * Issues all writes synchronously, so that they form one transaction. Many writes return the same promise,
   * so a `Set` is used to drop the duplicates.
   */
  const issue = async (changes: LogEnvironment.LogChanges): Promise<void> => {
    const { entries } = file.tables
    const removals = changes.remove && LogRowsLmdb.remove(file.tables, changes.remove)
    const writes = LogRowsLmdb.put(file.tables, changes)
    for (const { name, record } of changes.records) {
      writes.add(tableOf(name).put(Buffer.from(name), record))
    }
    observeLater(entries)
    const [results] = await Promise.all([Promise.all(writes), Promise.all(removals ?? [])])
    invariant(!results.includes(false), "LMDB has done every write of a commit")
  }

  return {
    entry: (index) => LogRowsLmdb.read(file.tables, index),
    extent: () => LogRowsLmdb.extentOf(file.tables),
    record: (name) => tableOf(name).get(Buffer.from(name)),
    commit: (changes) =>
      Effect.callback<void, unknown>((resume) => {
        const onError = (error: unknown) => {
          causeOf(error).then((cause) => resume(Effect.fail(cause)))
        }
        const tooFull = shortage(bytesOf(changes))
        if (tooFull !== undefined) return resume(Effect.fail(tooFull))
        try {
          file.commit(() => issue(changes)).then(() => resume(Effect.void), onError)
        } catch (error) {
          onError(error)
        }
      }),
    writeAnew: (recordOf) => file.writeAnew(Buffer.from(FileCreationRecord.key), recordOf)
  }
}

const bytesOf = ({ entries, records }: LogEnvironment.LogChanges): number => {
  let bytes = 0
  for (const { record } of entries) bytes += record.length
  for (const { record } of records) bytes += record.length
  return bytes
}
