import { describe, expect, it } from "vitest"
import type { Entry } from "../../../../src/domain/replication/raft/Entry.ts"
import * as EntrySizes from "../../../../src/domain/replication/raft/Entry.ts"
import { Log } from "../../../../src/domain/replication/raft/Log.ts"
import * as Membership from "../../../../src/domain/replication/raft/Membership.ts"
import type { Snapshot } from "../../../../src/domain/replication/raft/Snapshot.ts"
import { at, entriesFrom, entry, index, members, term } from "./support/Fixture.ts"
import { MemoryLog } from "./support/MemoryLog.ts"
import * as Random from "./support/Random.ts"

const snapshotAt = (termOf: number, indexOf: number): Snapshot => ({
  ...at(termOf, indexOf),
  membership: Membership.make(members(1, 2, 3))
})

/** Returns a log with `stored` entries on disk, followed by an unsaved `tail`. */
function logOf(stored: ReadonlyArray<Entry>, tail: ReadonlyArray<Entry> = []) {
  const store = new MemoryLog()
  store.append(stored)
  const log = new Log(store)
  log.append(tail)
  return { log, store }
}

const termsOf = (entries: ReadonlyArray<Entry> | undefined) =>
  entries?.map((each) => [each.index, each.term])

const everything = (log: Log) => log.entriesFrom(log.firstIndex, Number.POSITIVE_INFINITY)

describe("Log.append", () => {
  it("adds entries after the last entry", () => {
    const { log } = logOf(entriesFrom(1, 1, 1), entriesFrom(3, 1))
    log.append(entriesFrom(4, 2))
    expect(termsOf(everything(log))).toEqual([
      [1, 1],
      [2, 1],
      [3, 1],
      [4, 2]
    ])
    expect(termsOf(log.toPersist)).toEqual([
      [3, 1],
      [4, 2]
    ])
  })

  it("replaces conflicting entries that are not persisted yet", () => {
    const { log } = logOf(entriesFrom(1, 1), entriesFrom(2, 1, 1, 1))
    log.append(entriesFrom(3, 2))
    expect(termsOf(log.toPersist)).toEqual([
      [2, 1],
      [3, 2]
    ])
    expect(log.lastIndex).toBe(3)
  })

  it("replaces conflicting entries that are already stored", () => {
    const { log } = logOf(entriesFrom(1, 1, 1, 1), entriesFrom(4, 1))
    log.append(entriesFrom(2, 3))
    expect(termsOf(everything(log))).toEqual([
      [1, 1],
      [2, 3]
    ])
    expect(termsOf(log.toPersist)).toEqual([[2, 3]])
  })

  it("throws if it would replace a committed entry or leave a gap", () => {
    const { log } = logOf(entriesFrom(1, 1, 1))
    log.commitThrough(index(2))
    expect(() => log.append(entriesFrom(2, 2))).toThrow("never replaced")
    expect(() => log.append(entriesFrom(4, 2))).toThrow("no gaps")
  })
})

describe("Log.appendAfter", () => {
  const start = () => logOf(entriesFrom(1, 1, 2), entriesFrom(3, 3)).log

  it("appends nothing if the log has no entry with the given previous term and index", () => {
    const log = start()
    expect(log.appendAfter(at(2, 3), entriesFrom(4, 4))).toBeUndefined()
    expect(log.appendAfter(at(3, 4), entriesFrom(5, 4))).toBeUndefined()
    expect(termsOf(everything(log))).toEqual([
      [1, 1],
      [2, 2],
      [3, 3]
    ])
  })

  it("appends entries that follow the log's last entry, and returns the new last index", () => {
    const log = start()
    expect(log.appendAfter(at(3, 3), entriesFrom(4, 4, 4))).toBe(5)
    expect(log.lastIndex).toBe(5)
  })

  it("does not truncate the log when it receives entries that it already has", () => {
    const log = start()
    expect(log.appendAfter(at(1, 1), entriesFrom(2, 2))).toBe(2)
    expect(log.lastIndex).toBe(3)
    expect(termsOf(log.toPersist)).toEqual([[3, 3]])
  })

  it("keeps the matching entries, and replaces the log from the first entry whose term conflicts", () => {
    const log = start()
    expect(log.appendAfter(at(1, 1), entriesFrom(2, 2, 4))).toBe(3)
    expect(termsOf(everything(log))).toEqual([
      [1, 1],
      [2, 2],
      [3, 4]
    ])
  })

  it("throws on a conflict with a committed entry", () => {
    const log = start()
    log.commitThrough(index(3))
    expect(() => log.appendAfter(at(1, 1), entriesFrom(2, 4))).toThrow("never replaced")
  })

  it("throws if the new entries do not directly follow the given previous index", () => {
    expect(() => start().appendAfter(at(3, 3), entriesFrom(5, 4))).toThrow("no gaps")
  })
})

describe("Log.term", () => {
  it("still returns the term of the last compacted entry, but undefined before that entry and beyond the log", () => {
    const { log, store } = logOf(entriesFrom(1, 1, 2, 3), entriesFrom(4, 4))
    store.compactThrough(index(2))
    expect([0, 1, 2, 3, 4, 5].map((each) => log.term(index(each)))).toEqual([
      undefined,
      undefined,
      2,
      3,
      4,
      undefined
    ])
  })

  it("returns a term only for the snapshot's index while a snapshot waits to be installed", () => {
    const { log } = logOf(entriesFrom(1, 1, 1))
    log.restore(snapshotAt(5, 10))
    expect([1, 9, 10, 11].map((each) => log.term(index(each)))).toEqual([
      undefined,
      undefined,
      5,
      undefined
    ])
    expect(log.last).toEqual(at(5, 10))
    expect(log.firstIndex).toBe(11)
  })
})

describe("isUpToDate, which checks that a candidate's log is at least as recent as this log,", () => {
  const { log } = logOf(entriesFrom(1, 1, 2, 3))
  it.each([
    [at(4, 1), true],
    [at(2, 9), false],
    [at(3, 2), false],
    [at(3, 3), true],
    [at(3, 4), true]
  ])(
    "given a candidate's last entry %o while this log ends in term 3 at index 3, returns %s",
    (last, expected) => {
      expect(log.isUpToDate(last)).toBe(expected)
    }
  )
})

describe("lastAgreement, which finds the last entry that may match a peer's log,", () => {
  const { log, store } = logOf(entriesFrom(1, 1, 1, 2, 2, 4, 4))
  it.each([
    [at(4, 6), at(4, 6)],
    [at(3, 6), at(2, 4)],
    [at(2, 3), at(2, 3)],
    [at(1, 6), at(1, 2)],
    [at(0, 6), at(0, 0)],
    [at(4, 9), at(0, 9)]
  ])(
    "given the peer's position %o while this log has the terms 1, 1, 2, 2, 4, 4, returns %o",
    (other, expected) => {
      expect(log.lastAgreement(other)).toEqual(expected)
    }
  )

  it("stops searching at a compacted entry, and returns its index with term 0", () => {
    store.compactThrough(index(3))
    expect(log.lastAgreement(at(1, 6))).toEqual(at(0, 2))
  })
})

describe("Log.slice", () => {
  it("returns as many stored and unpersisted entries as fit its byte limit, but at least one", () => {
    const { log } = logOf(entriesFrom(1, 1, 1), entriesFrom(3, 1, 1))
    const size = EntrySizes.bytesOf(entry(1, 1))
    for (let count = 1; count <= 4; count++) {
      for (const extra of [0, size - 1]) {
        const slice = log.slice(index(1), index(5), count * size + extra)
        expect(slice).toHaveLength(count)
      }
    }
    expect(log.slice(index(1), index(5), 0)).toHaveLength(1)
    expect(log.slice(index(3), index(5), 0)).toHaveLength(1)
  })

  it("returns undefined if the range starts at a compacted entry", () => {
    const { log, store } = logOf(entriesFrom(1, 1, 1, 1))
    store.compactThrough(index(2))
    expect(log.slice(index(2), index(4), 100)).toBeUndefined()
    expect(log.slice(index(3), index(4), 100)).toHaveLength(1)
  })

  it("returns the same entries however the log is split between stored and unpersisted entries", () => {
    for (let seed = 0; seed < 500; seed++) {
      const random = Random.make(seed)
      const all = Array.from({ length: 12 }, (_, offset) =>
        entry(1, offset + 1, "x".repeat(random.between(0, 30)))
      )
      const split = random.between(0, 13)
      const { log } = logOf(all.slice(0, split), all.slice(split))
      const from = random.between(1, 13)
      const until = random.between(from, 14)
      const bytesMax = random.between(0, 300)
      const expected = EntrySizes.prefixWithin(all.slice(from - 1, until - 1), bytesMax)
      expect(log.slice(index(from), index(until), bytesMax), `seed ${seed}`).toEqual(expected)
    }
  })
})

describe("Log.persistedThrough, which marks entries as written to disk,", () => {
  it("removes the stored entries from those waiting to be persisted, and keeps them readable", () => {
    const { log, store } = logOf([], entriesFrom(1, 1, 1, 1))
    store.append(entriesFrom(1, 1, 1))
    log.persistedThrough(at(1, 2))
    expect(termsOf(log.toPersist)).toEqual([[3, 1]])
    expect(termsOf(everything(log))).toHaveLength(3)
  })

  it("leaves an entry unpersisted if it replaced the entry that was being written", () => {
    const { log } = logOf([], entriesFrom(1, 1, 1))
    log.append(entriesFrom(2, 2))
    log.persistedThrough(at(1, 2))
    expect(termsOf(log.toPersist)).toEqual([
      [1, 1],
      [2, 2]
    ])
  })

  it("ignores a write that finishes after a snapshot has replaced its entries", () => {
    const { log } = logOf([], entriesFrom(1, 1, 1))
    log.restore(snapshotAt(2, 5))
    log.persistedThrough(at(1, 2))
    expect(log.lastIndex).toBe(5)
  })
})

describe("the commit index and the applied index", () => {
  it("the commit index never decreases, and committing beyond the end of the log throws", () => {
    const { log } = logOf(entriesFrom(1, 1, 1))
    log.commitThrough(index(2))
    log.commitThrough(index(1))
    expect(log.committed).toBe(2)
    expect(() => log.commitThrough(index(3))).toThrow("has the log been lost?")
  })

  it("only committed entries can be applied, and only in order", () => {
    const { log } = logOf(entriesFrom(1, 1, 1, 1))
    expect(log.hasToApply).toBe(false)
    log.commitThrough(index(2))
    expect(termsOf(log.toApply(1000))).toEqual([
      [1, 1],
      [2, 1]
    ])
    expect(log.toApply(0)).toHaveLength(1)
    log.appliedThrough(index(1))
    expect(termsOf(log.toApply(1000))).toEqual([[2, 1]])
    expect(() => log.appliedThrough(index(3))).toThrow("only committed")
    expect(() => log.appliedThrough(index(0))).toThrow("in order")
  })

  it("nothing is applied while a snapshot is to be installed", () => {
    const { log } = logOf(entriesFrom(1, 1, 1))
    log.commitThrough(index(1))
    log.restore(snapshotAt(2, 5))
    expect(log.hasToApply).toBe(false)
    expect(log.toInstall?.index).toBe(5)
    log.snapshotInstalled(index(4))
    expect(log.toInstall?.index).toBe(5)
    log.snapshotInstalled(index(5))
    expect(log.toInstall).toBeUndefined()
  })

  it("restoring a snapshot throws unless it is above the commit index", () => {
    const { log } = logOf(entriesFrom(1, 1, 1))
    log.commitThrough(index(2))
    expect(() => log.restore(snapshotAt(term(1), 2))).toThrow("above the commit index")
  })
})

describe("a Raft log whose storage throws during an append", () => {
  it("passes the error to the caller, and stays unchanged", () => {
    const { log, store } = logOf(entriesFrom(1, 1, 1), entriesFrom(3, 1))
    const failure = new Error("corrupt")
    store.term = () => {
      throw failure
    }
    expect(() => log.appendAfter(at(1, 2), entriesFrom(3, 2))).toThrow(failure)
    expect(termsOf(log.toPersist)).toEqual([[3, 1]])
  })
})
