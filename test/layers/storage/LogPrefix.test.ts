/** No commit exceeds its size limit, however many entries are dropped from the log at once. */
import { describe, expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as TemporaryDirectory from "../../../scripts/processes/TemporaryDirectory.ts"
import type { GroupId, LogIndex, StateGeneration, Term } from "../../../src/domain/Ids.ts"
import * as Limits from "../../../src/domain/Limits.ts"
import * as Level from "../../../src/domain/membership/level/Level.ts"
import * as DataDirectoryLock from "../../../src/layers/storage/DataDirectoryLock.ts"
import type { LogChanges, LogTables } from "../../../src/layers/storage/LogEnvironment.ts"
import * as LogEnvironmentLmdb from "../../../src/layers/storage/LogEnvironmentLmdb.ts"
import * as LogEnvironmentMemory from "../../../src/layers/storage/LogEnvironmentMemory.ts"
import { MemoryDisk } from "../../../src/layers/storage/MemoryDisk.ts"
import { RaftLogStore } from "../../../src/services/storage/RaftLogStore.ts"

const at = (index: number) => index as LogIndex

/** Records how many entries each commit removes. */
class WatchedDisk extends MemoryDisk {
  readonly removed: Array<number> = []

  override writeLog(opening: number, changes: LogChanges): Error | undefined {
    const { remove } = changes
    if (remove !== undefined) this.removed.push(remove.until - remove.from)
    return super.writeLog(opening, changes)
  }
}

it.live(
  "a compaction or a snapshot installation removes large log entries in several commits of at most 8 MiB each",
  () => {
    const disk = new WatchedDisk()
    const entries = Array.from({ length: 40 }, (_, offset) => ({
      ...{ index: at(offset + 1), term: 1 as Term, kind: "normal" as const },
      data: Buffer.alloc(Limits.mebibyte)
    }))
    return Effect.gen(function* () {
      const log = yield* RaftLogStore
      yield* log.persist({ entries, hardState: undefined })
      yield* log.compact({ through: at(12), cutover: at(0) })
      const position = { index: at(30), term: 2 as Term, cutover: at(0) }
      yield* log.install({ ...position, generation: 1 as StateGeneration })
      expect([log.reader.firstIndex(), log.reader.lastIndex()]).toEqual([31, 30])
      expect(disk.entries.size).toBe(0)
      expect(disk.removed.reduce((sum, count) => sum + count, 0)).toBe(40)
      // The limit is 8 MiB. With the overhead of their records, only 7 entries fit.
      expect(Math.max(...disk.removed)).toBe(7)
    }).pipe(Effect.provide(LogEnvironmentMemory.layer({ disk, groupId: 0 as GroupId })))
  }
)

describe("the log on LMDB removes at most 8 MiB in one commit, even if its large entries are among many small entries,", () => {
  const largeCount = 24
  const smallCount = 2_000
  const entries = Array.from({ length: largeCount + smallCount }, (_, offset) => ({
    ...{ index: at(offset + 1), term: 1 as Term, kind: "normal" as const },
    data: Buffer.alloc(offset < largeCount ? Limits.mebibyte : 1)
  }))
  const snapshotAt = (index: number, term: number) => ({
    ...{ index: at(index), term: term as Term, cutover: at(0) },
    generation: 1 as StateGeneration
  })
  const removals = {
    "a compaction": RaftLogStore.use((log) => log.compact({ through: at(1_000), cutover: at(0) })),
    "a snapshot that covers the entries": RaftLogStore.use((log) =>
      log.install(snapshotAt(1_000, 1))
    ),
    "a snapshot whose term conflicts with the entries": RaftLogStore.use((log) =>
      log.install(snapshotAt(1, 2))
    )
  }
  const cases = Object.entries(removals).flatMap((removal) => [
    [...removal, "whole", undefined] as const,
    [...removal, "in chunks", Level.splitEntries] as const
  ])
  for (const [name, removal, stored, format] of cases) {
    it.live(`when the cause is ${name} (large entries stored ${stored})`, () =>
      Effect.gen(function* () {
        const directory = yield* TemporaryDirectory.make("log-prefix")
        const largeCounts: Array<number> = []
        const over = (tables: LogTables): LogTables => ({
          ...tables,
          commit: (changes) => {
            const { from = 0, until = 0 } = changes.remove ?? {}
            if (from < until) largeCounts.push(Math.max(0, Math.min(until, largeCount + 1) - from))
            return tables.commit(changes)
          }
        })
        const log = LogEnvironmentLmdb.layer({ groupId: 0 as GroupId, mapSizeBytes: 2 ** 30, over })
        yield* Effect.gen(function* () {
          const { persist, raiseFormat } = yield* RaftLogStore
          if (format !== undefined) yield* raiseFormat(format)
          yield* persist({ entries, hardState: undefined })
          yield* removal
        }).pipe(Effect.provide(Layer.provide(log, DataDirectoryLock.layer({ directory }))))
        expect(largeCounts.reduce((sum, count) => sum + count, 0)).toBe(largeCount)
        expect(Math.max(...largeCounts)).toBe(7)
        // Small entries still go by the hundreds.
        expect(largeCounts.length).toBeLessThan(16)
      })
    )
  }
})
