import { describe, expect, it } from "@effect/vitest"
import type { LogIndex, Term } from "../../../../src/domain/Ids.ts"
import { RecentEntries } from "../../../../src/domain/replication/log/RecentEntries.ts"
import type { Entry } from "../../../../src/domain/replication/raft/Entry.ts"
import { seededNumbers } from "../../../support/SeededNumbers.ts"

const entriesOf = (from: number, count: number, term: number, bytes = 1): Array<Entry> =>
  Array.from({ length: count }, (_, at) => ({
    index: (from + at) as LogIndex,
    term: term as Term,
    kind: "normal",
    data: new Uint8Array(bytes)
  }))

describe("the cache of recent log entries", () => {
  it("never returns a replaced or truncated entry, and always holds the last entry, over random appends", () => {
    const numbers = seededNumbers(1)
    const recent = new RecentEntries()
    const log = new Map<number, Entry>()
    let last = 0
    for (let term = 1; term < 3_000; term++) {
      // Most rounds append. Some replace the last entries, or leave a gap as a snapshot does.
      const way = numbers.below(20)
      const from = way === 0 ? last + 50 : Math.max(1, last + 1 - (way < 4 ? numbers.below(30) : 0))
      const entries = entriesOf(from, 1 + numbers.below(8), term)
      for (let index = from; index <= last; index++) log.delete(index)
      for (const entry of entries) log.set(entry.index, entry)
      last = entries.at(-1)!.index
      recent.written(entries)
      for (let index = Math.max(1, last - 60); index <= last + 5; index++) {
        const cached = recent.get(index as LogIndex)
        if (cached !== undefined) expect(cached).toBe(log.get(index))
      }
      expect(recent.get(last as LogIndex)).toBe(entries.at(-1))
    }
  })

  it("retains little memory if each entry is a small view of a large buffer", () => {
    const recent = new RecentEntries()
    const entries = entriesOf(1, 1_000, 1, 1 << 16)
    recent.written(entries.map((entry) => ({ ...entry, data: entry.data.subarray(0, 50) })))
    const kept = entries.map(({ index }) => recent.get(index)?.data.buffer.byteLength ?? 0)
    expect(kept.reduce((sum, bytes) => sum + bytes)).toBeLessThanOrEqual(16 << 20)
  })

  it("evicts the oldest entries at its count and byte limits", () => {
    const recent = new RecentEntries()
    recent.written(entriesOf(1, 10_000, 1))
    expect(recent.get(10_000 as LogIndex)).toBeDefined()
    expect(recent.get(9_745 as LogIndex)).toBeDefined()
    expect(recent.get(9_744 as LogIndex)).toBeUndefined()
    recent.written(entriesOf(10_001, 20, 1, 1 << 20))
    expect(recent.get(10_020 as LogIndex)).toBeDefined()
    expect(recent.get(10_005 as LogIndex)).toBeUndefined()
    recent.written(entriesOf(10_021, 1, 1, 1 << 25))
    expect(recent.get(10_021 as LogIndex), "one is larger than all that is kept").toBeUndefined()
    recent.written(entriesOf(10_022, 1, 1))
    expect(recent.get(10_022 as LogIndex)).toBeDefined()
  })
})
