/**
 * The log environment on LMDB: `entries`, `meta` and `local` in one file, so that entries and hard
 * state share a commit (SPEC §8).
 *
 * Why an environment of its own: in the state's, its random pages would be flushed with every batch
 * of the log. What must never happen here: a commit that returns before it is flushed, a write issued
 * in two turns (it would be two transactions), a value whose buffer somebody changes before the
 * commit (LMDB reads it by pointer, on another thread).
 * Proof: `test/layers/storage/LmdbStores.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import type { GroupId } from "../../domain/Ids.ts"
import { invariant } from "../../domain/Invariant.ts"
import type { DataDirectoryFailure } from "../../domain/state/Errors.ts"
import * as WrittenAnew from "../../domain/state/WrittenAnew.ts"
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
  /** Address space reserved for the log, not disk space; lmdb-js maps again when it is full. */
  readonly mapSizeBytes: number
  /** Why a commit of so many bytes must not begin (SPEC §8); nothing is watched if not given. */
  readonly shortage?: FreeSpace["Service"]["shortage"] | undefined
  /** What stands between the log and its file. */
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

  /** Everything in one turn, which makes it one transaction, of one promise or of a few. */
  const issue = async (changes: LogEnvironment.LogChanges): Promise<void> => {
    const { entries } = file.tables
    const removed = changes.remove && LogRowsLmdb.remove(file.tables, changes.remove)
    const written = LogRowsLmdb.put(file.tables, changes)
    for (const { name, record } of changes.records) {
      written.add(tableOf(name).put(recordKeys[name], record))
    }
    observeLater(entries)
    const [done] = await Promise.all([Promise.all(written), Promise.all(removed ?? [])])
    invariant(!done.includes(false), "LMDB has done every write of a commit")
  }

  return {
    entry: (index) => LogRowsLmdb.read(file.tables, index),
    extent: () => LogRowsLmdb.extentOf(file.tables),
    record: (name) => tableOf(name).get(recordKeys[name]),
    commit: (changes) =>
      Effect.callback<void, unknown>((resume) => {
        const failed = (error: unknown) => {
          causeOf(error).then((cause) => resume(Effect.fail(cause)))
        }
        const tooFull = shortage(bytesOf(changes))
        if (tooFull !== undefined) return resume(Effect.fail(tooFull))
        try {
          file.commit(() => issue(changes)).then(() => resume(Effect.void), failed)
        } catch (error) {
          failed(error)
        }
      }),
    writeAnew: (recordOf) => file.writeAnew(recordKeys.writtenAnew, recordOf)
  }
}

const bytesOf = ({ entries, records }: LogEnvironment.LogChanges): number => {
  let bytes = 0
  for (const { record } of entries) bytes += record.length
  for (const { record } of records) bytes += record.length
  return bytes
}

const recordKeys: Readonly<Record<LogEnvironment.RecordName, Buffer>> = {
  formatVersion: Buffer.from("formatVersion"),
  hardState: Buffer.from("hardState"),
  snapshotPointer: Buffer.from("snapshotPointer"),
  writtenAnew: Buffer.from(WrittenAnew.key),
  local: Buffer.from("local")
}
