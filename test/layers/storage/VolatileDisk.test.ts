/** Runs the contracts of `StateStore` on a `VolatileDisk`, and compares its sizes with a `MemoryDisk`'s. */
import { expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Level from "../../../src/domain/membership/level/Level.ts"
import { tables } from "../../../src/domain/storage/StateTransaction.ts"
import * as LogEnvironmentMemory from "../../../src/layers/storage/LogEnvironmentMemory.ts"
import { MemoryDisk } from "../../../src/layers/storage/MemoryDisk.ts"
import * as StateStoreMemory from "../../../src/layers/storage/StateStoreMemory.ts"
import { VolatileDisk, VolatileState } from "../../../src/layers/storage/VolatileDisk.ts"
import * as SealedNames from "../../contracts/SealedNames.ts"
import * as StateGenerationsContract from "../../contracts/StateGenerations.ts"
import * as StateStoreContract from "../../contracts/StateStore.ts"
import type { DurableStores } from "../../contracts/Stores.ts"
import { grantRow, groupId, levelRow, sealingRows, sidecarRow } from "../../support/SealingRows.ts"

const { rowsOf, unlock, write } = SealedNames

const storesOn = (disk: VolatileDisk) =>
  Layer.provideMerge(
    StateStoreMemory.layer({ disk }),
    LogEnvironmentMemory.layer({ disk, groupId })
  )

function makeStores(): DurableStores & SealedNames.SealedStores {
  const disk = new VolatileDisk(VolatileState)
  const refuse = () => Promise.reject(new Error("these stores cannot be damaged"))
  return {
    open: () => storesOn(disk),
    flipBit: refuse,
    replace: refuse,
    holds: (text) =>
      [disk.state.tables, disk.state.sealedTables]
        .flatMap((all) => Object.values(all).flatMap((table) => table.range({})))
        .some(({ key, value }) => Buffer.concat([key, value]).includes(text))
  }
}

StateStoreContract.suite("volatile", makeStores)
StateGenerationsContract.suite("volatile", makeStores)
SealedNames.suite("volatile", makeStores)

it.effect.each([
  ["the first format", []],
  ["checksums", [levelRow(Level.rowChecksums)]],
  ["sealed names", sealingRows(1)],
  ["both", [sidecarRow(1), levelRow(Level.rowChecksums)]]
] as const)(
  "the quota counts the same bytes as on a MemoryDisk, in a state with %s",
  ([, format]) =>
    Effect.gen(function* () {
      const rows = [...rowsOf("kv", 50), ...rowsOf("history", 5), grantRow("app", Buffer.from("a"))]
      const commits = [
        format,
        [...rows, ...rowsOf("leases", 3)],
        rowsOf("kv", 20).map((row) => ({ ...row, value: Buffer.alloc(100) })),
        [...rowsOf("kv", 10), ...rowsOf("history", 9)].map((row) => ({ ...row, value: undefined }))
      ]
      const sizesOn = (disk: VolatileDisk) => {
        const sizes = () => tables.map((table) => disk.sizeOf([table]))
        const writes = Effect.forEach(commits, (commit) => Effect.map(write(commit), sizes))
        return Effect.provide(Effect.andThen(unlock(1), writes), storesOn(disk))
      }
      const expected = yield* sizesOn(new MemoryDisk())
      expect(expected.at(-1)![tables.indexOf("kv")]!.rowCount).toBe(40)
      expect(yield* sizesOn(new VolatileDisk(VolatileState))).toEqual(expected)
    })
)

/** Counts the references in every object that `root` can reach, except in those of `known`. */
function countNewReferences(root: unknown, known: Set<unknown>): number {
  if (typeof root !== "object" || root === null || known.has(root)) return 0
  known.add(root)
  if (ArrayBuffer.isView(root)) return 0
  const parts = root instanceof Map ? [...root.values()] : Object.values(root)
  return parts.reduce((count, part) => count + 1 + countNewReferences(part, known), 0)
}

it("a view shares the tables, so its size does not depend on their number of rows", () => {
  const viewSizeOf = (rowCount: number) => {
    const disk = new VolatileDisk(VolatileState)
    const { kv } = disk.state.tables
    for (let at = 0; at < rowCount; at++) kv.set(`${at}`, Buffer.of(1))
    const known = new Set()
    countNewReferences(disk, known)
    const view = disk.copyDurable()
    const size = countNewReferences(view, known)
    kv.set("0", undefined)
    expect([kv.size, view.tables.kv.range({}).length]).toEqual([rowCount - 1, rowCount])
    return size
  }
  expect(viewSizeOf(5_000)).toBe(viewSizeOf(500))
})
