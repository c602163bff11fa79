import { describe, expect, it, vi } from "vitest"
import { kibibyte } from "../../../src/domain/Limits.ts"
import { Changes, keyText, LateChange } from "../../../src/domain/storage/Changes.ts"
import { readerOver } from "../../../src/domain/storage/OverlayReader.ts"
import type { KeyRange, Row, StateReader } from "../../../src/domain/storage/StateTransaction.ts"
import { SortedTable } from "../../../src/layers/storage/MemoryTables.ts"
import * as Awkward from "../../support/AwkwardData.ts"
import { seededNumbers } from "../../support/SeededNumbers.ts"

const keyOf = (key: number | string) =>
  typeof key === "string" ? Awkward.bytesOf(key) : Buffer.of(key)
/** Returns a value of 0 to 6 bytes, so that a byte limit can fall anywhere. */
const valueOf = (value: number) => Buffer.alloc(value % 7, value)

/** Models a table as a simple sorted list. */
const readerOf = (table: ReadonlyMap<string, number>): StateReader => ({
  get: (_table, key) => {
    const value = table.get(keyText(key))
    return value === undefined ? undefined : valueOf(value)
  },
  range: (_table, { bytesMax = Infinity, from, limit, until }: KeyRange): ReadonlyArray<Row> => {
    const rows = [...table.keys()]
      .sort()
      .filter((key) => (!from || key >= keyText(from)) && (!until || key < keyText(until)))
      .slice(0, limit ?? table.size)
      .map((key) => ({ key: keyOf(key), value: valueOf(table.get(key)!) }))
    const bytesUntil = (end: number) => bytesOf(rows.slice(0, end))
    return rows.filter((_row, at) => at === 0 || bytesUntil(at) < bytesMax)
  }
})

const bytesOf = (rows: ReadonlyArray<Row>) =>
  rows.reduce((bytes, { key, value }) => bytes + key.length + value.length, 0)

const change = (changes: Changes, key: number | string, value: number | undefined) =>
  changes.set("kv", keyText(keyOf(key)), {
    key: keyOf(key),
    value: value === undefined ? undefined : valueOf(value)
  })

const wideKeyOf = (value: number) => {
  const key = Buffer.alloc(2)
  key.writeUInt16BE(value)
  return key
}

/** Returns a base of 2,000 rows with `valueBytes` each, and counts what is read from it. */
function countingBase(valueBytes: number) {
  const read = { rows: 0, bytes: 0 }
  const disk = new SortedTable()
  for (let at = 0; at < 2000; at++) disk.set(keyText(wideKeyOf(at)), Buffer.alloc(valueBytes, at))
  const base: StateReader = {
    get: (_table, key) => disk.get(keyText(key)),
    range: (_table, range) => {
      const rows = disk.range(range)
      read.rows += rows.length
      read.bytes += bytesOf(rows)
      return rows
    }
  }
  return { base, read }
}

/** Removals of `[from, until)`. */
function removals(from: number, until: number): Changes {
  const changes = new Changes()
  for (let at = from; at < until; at++) {
    const key = wideKeyOf(at)
    changes.set("kv", keyText(key), { key, value: undefined })
  }
  return changes
}

const isLeft = (at: number) => (at < 700 || at >= 900) && at !== 1999

const textOf = (rows: ReadonlyArray<Row>) =>
  rows.map(({ key, value }) => `${keyText(key)}=${keyText(value)}`).join()

const numbersOf = (rows: ReadonlyArray<Row>) =>
  rows.map(({ key }) => Buffer.from(key).readUInt16BE())

describe("the in-memory overlay of pending changes to the state", () => {
  it("counts only the newest change of each key towards its size in bytes", () => {
    const changes = new Changes()
    expect(changes.isEmpty).toBe(true)
    change(changes, 1, 7)
    change(changes, 1, 8)
    change(changes, 2, undefined)
    expect([changes.bytes, changes.count, changes.isEmpty]).toEqual([3, 2, false])
    const later = new Changes()
    change(later, 1, undefined)
    changes.add(later)
    expect(changes.bytes).toBe(2)
  })

  it("never computes a lazy value if a later change replaces that value", () => {
    const changes = new Changes()
    const key = Buffer.of(1)
    const late = (made: () => Uint8Array) => new LateChange(key, 3, made)
    changes.set(
      "kv",
      keyText(key),
      late(() => expect.unreachable("it is replaced"))
    )
    const later = new Changes()
    later.set(
      "kv",
      keyText(key),
      late(() => Buffer.of(1, 2, 3))
    )
    changes.add(later)
    expect([changes.bytes, changes.count]).toEqual([4, 1])
    expect(changes.find("kv", keyText(key))?.value).toEqual(Buffer.of(1, 2, 3))
    expect(() => late(() => Buffer.of(1)).value).toThrow("length")
  })

  it("returns the same gets and range reads as a map that received the same random changes", () => {
    const numbers = seededNumbers(5)
    for (let round = 0; round < 300; round++) {
      const keys = Awkward.keys(numbers, 24)
      const base = new Map<string, number>()
      for (let at = numbers.below(20); at > 0; at--) base.set(Awkward.pick(numbers, keys), at)
      const model = new Map(base)
      const oldestFirst = Array.from({ length: numbers.below(4) }, () => {
        const changes = new Changes()
        for (let at = numbers.below(10); at > 0; at--) {
          const key = Awkward.pick(numbers, keys)
          const value = numbers.below(3) === 0 ? undefined : 100 + at
          change(changes, key, value)
          if (value === undefined) model.delete(key)
          else model.set(key, value)
        }
        return changes
      })
      const overlay = readerOver(readerOf(base), () => oldestFirst.toReversed())
      const expected = readerOf(model)
      for (const key of keys) {
        expect(overlay.get("kv", keyOf(key))).toEqual(expected.get("kv", keyOf(key)))
      }
      const sometimes = <A>(value: A) => (numbers.below(2) === 0 ? undefined : value)
      for (let ranges = 0; ranges < 4; ranges++) {
        const range = {
          from: sometimes(keyOf(Awkward.near(numbers, keys))),
          until: sometimes(keyOf(Awkward.near(numbers, keys))),
          limit: sometimes(numbers.below(10)),
          bytesMax: sometimes(numbers.below(Awkward.pick(numbers, [40, 4_000])))
        }
        expect(textOf(overlay.range("kv", range))).toBe(textOf(expected.range("kv", range)))
      }
      expect(textOf(overlay.range("kv", {}))).toBe(textOf(expected.range("kv", {})))
    }
  })

  it.each([1, 2, 3, 4, 5, 6])(
    "agrees with a map while long runs of keys are removed, read, written again, rolled back and flushed (seed %i)",
    (seed) => {
      const numbers = seededNumbers(seed)
      const [disk, keys] = [new SortedTable(), Awkward.keys(numbers, 200)]
      const base: StateReader = {
        get: (_table, key) => disk.get(keyText(key)),
        // As a sealed file does, it leaves out the values that the overlay hides.
        range: (_table, range) =>
          disk
            .range(range)
            .map((row) => (range.isHidden?.(row.key) ? { ...row, value: Buffer.of() } : row))
      }
      const edit = (changes: Changes, model: SortedTable) => {
        const isRemoval = numbers.below(2) === 0
        for (const key of Awkward.run(numbers, keys, numbers.below(2) * 60 + 2).map(keyOf)) {
          const value = isRemoval ? undefined : wideKeyOf(numbers.below(999))
          changes.set("kv", keyText(key), { key, value })
          model.set(keyText(key), value)
        }
      }
      const compare = (layers: ReadonlyArray<Changes>, model: SortedTable) => {
        const bound = () =>
          numbers.below(3) === 0 ? undefined : keyOf(Awkward.near(numbers, keys))
        const limit = [1, 3, undefined][numbers.below(3)]
        const range = { from: bound(), until: bound(), limit, reverse: numbers.below(2) === 0 }
        const rows = readerOver(base, () => layers).range("kv", range)
        expect(textOf(rows)).toBe(textOf(model.range(range)))
      }
      let [waiting, writing, model] = [new Changes(), new Changes(), new SortedTable()]
      const store = () =>
        writing.forEach((_table, text, { value }) => void disk.set(text, value as Buffer))
      for (let step = 0; step < 400; step++) {
        const [transaction, next] = [new Changes(), model.copy()]
        for (let count = numbers.below(3); count > 0; count--) {
          edit(transaction, next)
          compare([transaction, waiting, writing], next)
        }
        if (numbers.below(4) > 0) {
          if (waiting.isEmpty) waiting = transaction
          else waiting.add(transaction)
          model = next
        }
        // The disk can show a write before the overlay drops it.
        if (numbers.below(8) === 0) store()
        if (numbers.below(8) === 0) {
          store()
          ;[waiting, writing] = [new Changes(), waiting]
        }
        for (let count = 0; count < 3; count++) compare([waiting, writing], model)
      }
    }
  )

  it("includes in a range read the changes made since the previous range read", () => {
    const numbers = seededNumbers(6)
    for (let round = 0; round < 50; round++) {
      const changes = new Changes()
      const overlay = readerOver(readerOf(new Map()), () => [changes])
      const keys = Awkward.keys(numbers, 24)
      const model = new Map<string, number>()
      for (let step = 0; step < 20; step++) {
        const key = Awkward.pick(numbers, keys)
        change(changes, key, step)
        model.set(key, step)
        if (numbers.below(3) === 0) {
          const range = {
            from: keyOf(Awkward.near(numbers, keys)),
            until: keyOf(Awkward.near(numbers, keys))
          }
          expect(textOf(overlay.range("kv", range))).toBe(
            textOf(readerOf(model).range("kv", range))
          )
        }
      }
    }
  })

  it("returns copies of keys and values, so that modifying them does not affect later reads", () => {
    const changes = new Changes()
    change(changes, 1, 2)
    const overlay = readerOver(readerOf(new Map()), () => [changes])
    overlay.get("kv", keyOf(1))!.fill(0)
    for (const { key, value } of overlay.range("kv", {})) {
      key.fill(0)
      value.fill(0)
    }
    expect(overlay.range("kv", {})).toEqual([{ key: keyOf(1), value: valueOf(2) }])
  })

  describe("during a range read over stored rows with pending deletes", () => {
    it("fetches few extra rows if the deleted keys come after the returned keys", () => {
      const { base, read } = countingBase(1)
      const overlay = readerOver(base, () => [removals(1000, 2000)])
      expect(numbersOf(overlay.range("kv", { limit: 4 }))).toEqual([0, 1, 2, 3])
      expect(read.rows).toBeLessThanOrEqual(8)
    })

    it("fetches few extra rows if several pending commits delete keys before and after the returned keys", () => {
      const { base, read } = countingBase(1)
      const overlay = readerOver(base, () => [removals(0, 2), removals(1000, 2000), removals(1, 3)])
      expect(numbersOf(overlay.range("kv", { limit: 4 }))).toEqual([3, 4, 5, 6])
      expect(read.rows).toBeLessThanOrEqual(16)
    })

    it("fetches at most twice the necessary rows if many deleted keys precede the returned keys", () => {
      const { base, read } = countingBase(1)
      const overlay = readerOver(base, () => [removals(0, 500)])
      expect(numbersOf(overlay.range("kv", { limit: 4 }))).toEqual([500, 501, 502, 503])
      expect(read.rows).toBeLessThanOrEqual(2 * 504)
    })

    it("fetches at most twice the read's byte limit if the rows are large", () => {
      const { base, read } = countingBase(8 * kibibyte)
      const overlay = readerOver(base, () => [removals(1000, 2000)])
      const bytesMax = 64 * kibibyte
      expect(numbersOf(overlay.range("kv", { bytesMax }))).toEqual([0, 1, 2, 3, 4, 5, 6, 7])
      expect(read.bytes).toBeLessThanOrEqual(2 * bytesMax)
    })

    it("fetches only a limited number of bytes beyond the last returned key when it skips large deleted rows", () => {
      const { base, read } = countingBase(8 * kibibyte)
      const overlay = readerOver(base, () => [removals(0, 2), removals(3, 1000)])
      expect(numbersOf(overlay.range("kv", { limit: 1 }))).toEqual([2])
      expect(read.bytes).toBeLessThanOrEqual(256 * kibibyte)
      read.bytes = 0
      expect(numbersOf(overlay.range("kv", { limit: 2 }))).toEqual([2, 1000])
      expect(read.bytes).toBeLessThanOrEqual(1001 * (8 * kibibyte + 2) + 257 * kibibyte)
    })

    it.each([false, true])(
      "passes the popped keys of a queue only once (reverse: %s)",
      (reverse) => {
        const { base, read } = countingBase(1)
        const popped = new Changes()
        for (let count = 0; count < 1000; count++) {
          // Each pop has its own transaction, as in a program's own state machine.
          const [head] = numbersOf(
            readerOver(base, () => [new Changes(), popped]).range("kv", { limit: 1, reverse })
          )
          expect(head).toBe(reverse ? 1999 - count : count)
          popped.add(removals(head!, head! + 1))
        }
        expect(read.rows).toBeLessThan(6 * 1000)
      }
    )

    it("joins the runs of deleted keys that readers with a cursor have passed", () => {
      const { base } = countingBase(1)
      const changes = removals(0, 1000)
      const overlay = readerOver(base, () => [changes])
      for (let at = 0; at < 1000; at += 20)
        overlay.range("kv", {
          from: Buffer.of(...wideKeyOf(at - (at && 1)), 1),
          until: wideKeyOf(at + 20)
        })
      overlay.range("kv", { limit: 1 })
      const { mock } = vi.spyOn(base, "range")
      expect(numbersOf(overlay.range("kv", { limit: 1 }))).toEqual([1000])
      expect(mock.calls).toHaveLength(1)
    })

    it("meets lost keys again after a tolerant read has passed them", () => {
      const { base } = countingBase(1)
      const lost = { key: Buffer.of(0), value: Buffer.of(), damage: "head", lost: {} } as const
      const damaged: StateReader = {
        ...base,
        range: (table, range) => {
          if (Buffer.compare(range.from ?? Buffer.of(), wideKeyOf(0)) > 0)
            return base.range(table, range)
          if (!range.isTolerant) throw new Error("damaged")
          return [lost, ...base.range(table, range)]
        }
      }
      const changes = removals(0, 100)
      const overlay = readerOver(damaged, () => [changes])
      expect(overlay.range("kv", { limit: 2, isTolerant: true })).toHaveLength(2)
      expect(() => overlay.range("kv", { from: wideKeyOf(0), limit: 1 })).toThrow("damaged")
    })

    it("misses no key between two fetches from the store, even if keys differ only by trailing zero bytes", () => {
      const disk = new SortedTable()
      const changes = new Changes()
      for (let length = 1; length <= 20; length++) {
        const key = Buffer.alloc(length)
        disk.set(keyText(key), Buffer.of(length))
        if (length <= 10) changes.set("kv", keyText(key), { key, value: undefined })
      }
      const base: StateReader = {
        get: (_table, key) => disk.get(keyText(key)),
        range: (_table, range) => disk.range(range)
      }
      for (const range of [{ limit: 10 }, { bytesMax: 1000 }]) {
        const lengths = readerOver(base, () => [changes])
          .range("kv", range)
          .map(({ key }) => key.length)
        expect(lengths).toEqual([11, 12, 13, 14, 15, 16, 17, 18, 19, 20])
      }
    })

    it("returns every row that is not deleted exactly once, even if that takes many fetches from the store", () => {
      const { base } = countingBase(1 * kibibyte)
      const overlay = readerOver(base, () => [removals(700, 900), removals(1999, 2000)])
      const rows = numbersOf(overlay.range("kv", {}))
      expect(rows).toEqual(numbersOf(base.range("kv", {})).filter(isLeft))
    })
  })
})
