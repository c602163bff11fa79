/** No commit exceeds its size limit, however many entries are dropped from the log at once. */
import { expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import type { GroupId, LogIndex, StateGeneration, Term } from "../../../src/domain/Ids.ts"
import * as Limits from "../../../src/domain/Limits.ts"
import type { LogChanges } from "../../../src/layers/storage/LogEnvironment.ts"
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
  "large entries go a few at a time: forgotten, contradicted or covered by a snapshot",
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
