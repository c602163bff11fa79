/**
 * An in-memory version of the log environment. It stores the same records on a {@link VolatileDisk}.
 *
 * This store uses no promises or real timers. A write is durable once its effect has run, and takes no time
 * unless the disk's `logWriteMillis` sets a delay.
 *
 * This store behaves like the LMDB store, because both are built on `LogEnvironment`. After a crash, writes
 * from the crashed node no longer reach the disk.
 * Proof: `test/contracts/`, run by `test/layers/storage/MemoryStores.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import type { GroupId, LogIndex } from "../../domain/Ids.ts"
import { DataDirectoryLocked } from "../../domain/storage/Errors.ts"
import type { LocalStore } from "../../services/storage/LocalStore.ts"
import type { RaftLogStore } from "../../services/storage/RaftLogStore.ts"
import * as LogEnvironment from "./LogEnvironment.ts"
import * as LogPrefix from "./LogPrefix.ts"
import type { VolatileDisk } from "./VolatileDisk.ts"

export interface MemoryLogOptions {
  readonly disk: VolatileDisk
  readonly groupId: GroupId
}

/** Fails with `DataDirectoryLocked` while another layer has the same disk open. */
export const layer = (
  options: MemoryLogOptions
): Layer.Layer<RaftLogStore | LocalStore, DataDirectoryLocked | LogEnvironment.OpenFailure> =>
  Layer.effectContext(
    Effect.gen(function* () {
      const { disk, groupId } = options
      if (disk.isOpen)
        return yield* new DataDirectoryLocked({ directory: "(memory)", isSameProcess: true })
      const opening = yield* Effect.acquireRelease(
        Effect.sync(() => {
          disk.isOpen = true
          return disk.opening
        }),
        // After a simulated crash, leave `isOpen` alone, because a restarted node may be using the disk.
        (opening) =>
          Effect.sync(() => {
            if (disk.opening === opening) disk.isOpen = false
          })
      )
      return yield* LogEnvironment.make(groupId, logTables(disk, opening), { isInMemory: true })
    })
  )

const logTables = (disk: VolatileDisk, opening: number): LogEnvironment.LogTables => {
  const commit = (changes: LogEnvironment.LogChanges) => {
    const write = Effect.suspend(() => {
      const fault = disk.writeLog(opening, changes)
      return fault === undefined ? Effect.void : Effect.fail(fault)
    })
    if (disk.logWriteMillis === 0) return write
    // Sleep before and after the write, so that a test can crash the node at either point.
    const half = Effect.sleep(disk.logWriteMillis / 2)
    return half.pipe(Effect.andThen(write), Effect.andThen(half))
  }
  return {
    entry: (index) => copyOf(disk.entries.get(index)),
    entryBytes: (index) => disk.entries.get(index)?.length ?? 0,
    extent: () => {
      if (disk.entries.size === 0) return undefined
      let first = Number.POSITIVE_INFINITY
      let last = 0
      let bytes = 0
      for (const [index, record] of disk.entries) {
        bytes += record.length
        first = Math.min(first, index)
        last = Math.max(last, index)
      }
      return { first: first as LogIndex, last: last as LogIndex, count: disk.entries.size, bytes }
    },
    record: (name) => copyOf(name === "local" ? disk.local : disk.meta.get(name)),
    commit,
    // A memory disk keeps no traces of deleted data, so no copy is needed. Only write the `writtenAnew`
    // record.
    writeAnew: (recordOf) =>
      Effect.suspend(() => {
        const record = { name: "writtenAnew", record: recordOf() } as const
        return commit(LogPrefix.changesOf("copy to a new file", undefined, [record]))
      })
  }
}

const copyOf = (bytes: Buffer | undefined): Buffer | undefined =>
  bytes === undefined ? undefined : Buffer.from(bytes)
