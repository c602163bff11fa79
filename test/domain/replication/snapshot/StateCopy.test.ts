/** SPEC §18: a copy that is made while the state changes ends up equal to the state. */

import { describe, expect, it } from "@effect/vitest"
import { StateCopy } from "../../../../src/domain/replication/snapshot/StateCopy.ts"
import { Changes, changesOf, keyText } from "../../../../src/domain/storage/Changes.ts"
import { readerOver } from "../../../../src/domain/storage/OverlayReader.ts"
import {
  type StateReader,
  type Table,
  tables
} from "../../../../src/domain/storage/StateTransaction.ts"
import * as Awkward from "../../../support/AwkwardData.ts"
import { seededNumbers } from "../../../support/SeededNumbers.ts"

const empty: StateReader = { get: () => undefined, range: () => [] }

/** Rows by table and key. */
const rowsOf = (reader: StateReader) =>
  Object.fromEntries(
    tables.map((table) => [
      table,
      reader.range(table, {}).map(({ key, value }) => [keyText(key), keyText(value)])
    ])
  )

/** Returns a state that a test changes, and a copy that is notified of each change. */
const make = () => {
  const state = new Changes()
  const copied = new Changes()
  const reader = readerOver(empty, () => [state])
  const copy = new StateCopy(reader)
  const commit = (rows: ReadonlyArray<readonly [Table, string, string | undefined]>) => {
    const changes = new Changes()
    for (const [table, text, value] of rows) {
      const key = Buffer.from(text, "latin1")
      changes.set(table, text, { key, value: value === undefined ? undefined : Buffer.from(value) })
    }
    copy.changed(changes)
    state.add(changes)
  }
  const take = (rows: ReturnType<StateCopy["next"]>) => {
    for (const { key, table, value } of rows) copied.set(table, keyText(key), { key, value })
  }
  return { commit, copied: readerOver(empty, () => [copied]), copy, reader, take }
}

describe("copying the state while writes continue", () => {
  it("keeps no view of a changed key, which would hold the key's whole entry or pool block", () => {
    const { copy } = make()
    while (!copy.isThrough) copy.next()
    const entry = Buffer.alloc(65_536, 0xe4)
    copy.changed(changesOf([{ table: "kv", key: entry.subarray(0, 2), value: undefined }]))
    const { key } = copy.again()[0]!
    expect([...key]).toEqual([0xe4, 0xe4])
    expect(key.buffer === entry.buffer).toBe(false)
  })

  it("copies a row again only if it changed after it was copied", () => {
    const { commit, copied, copy, reader, take } = make()
    commit([
      ["kv", "a", "1"],
      ["kv", "b", "1"],
      ["applied", "x", "1"]
    ])
    expect(copy.notedCount).toBe(0)
    take(copy.next())
    expect(rowsOf(copied).applied).toEqual([["x", "1"]])
    commit([
      ["applied", "x", "2"],
      ["kv", "b", "2"]
    ])
    expect(copy.notedCount).toBe(1)
    while (!copy.isThrough) take(copy.next())
    commit([["kv", "a", undefined]])
    commit([["kv", "a", undefined]])
    expect(copy.notedCount).toBe(2)
    while (copy.notedCount > 0) take(copy.again())
    expect(rowsOf(copied)).toEqual(rowsOf(reader))
    expect(copy.next()).toEqual([])
  })

  it("yields a copy that equals the final state, over random concurrent commits", () => {
    for (let seed = 1; seed <= 30; seed++) {
      const numbers = seededNumbers(seed)
      const { commit, copied, copy, reader, take } = make()
      const change = () =>
        commit(
          Array.from({ length: 1 + numbers.below(40) }, () => {
            const table = tables[numbers.below(tables.length)]!
            const key = Awkward.key(numbers)
            // Some values are so large that only a few fit in a page.
            const value = `${numbers.below(1000)}`.padEnd(numbers.below(5) === 0 ? 60_000 : 1, ".")
            return [table, key, numbers.below(4) === 0 ? undefined : value] as const
          })
        )
      for (let count = 0; count < 20; count++) change()
      while (!copy.isThrough || copy.notedCount > 30) {
        if (numbers.below(3) === 0) change()
        take(copy.isThrough || numbers.below(3) === 0 ? copy.again() : copy.next())
      }
      while (copy.notedCount > 0) take(copy.again())
      expect(rowsOf(copied), `seed ${seed}`).toEqual(rowsOf(reader))
    }
  })
})
