/** SPEC §8: state files with row checksums, on LMDB and in memory. */

import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { afterAll, describe, expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Logger from "effect/Logger"
import { RecordCorrupted } from "../../../src/domain/base/bytes/Errors.ts"
import type { NodeName } from "../../../src/domain/Ids.ts"
import * as Level from "../../../src/domain/membership/level/Level.ts"
import { keyText } from "../../../src/domain/storage/Changes.ts"
import {
  behind,
  type KeyRange,
  type Row,
  type StateReader
} from "../../../src/domain/storage/StateTransaction.ts"
import * as StateScrub from "../../../src/layers/encryption/cleanup/StateScrub.ts"
import * as Node from "../../../src/layers/node/Node.ts"
import * as LogEnvironmentMemory from "../../../src/layers/storage/LogEnvironmentMemory.ts"
import { MemoryDisk } from "../../../src/layers/storage/MemoryDisk.ts"
import * as StateStoreMemory from "../../../src/layers/storage/StateStoreMemory.ts"
import { Audit } from "../../../src/services/encryption/Audit.ts"
import { ClusterAdmin } from "../../../src/services/membership/ClusterAdmin.ts"
import { LevelLimit } from "../../../src/services/membership/LevelLimit.ts"
import { RaftEngine } from "../../../src/services/replication/RaftEngine.ts"
import { StateStore } from "../../../src/services/storage/StateStore.ts"
import { write } from "../../contracts/SealedNames.ts"
import * as StateStoreContract from "../../contracts/StateStore.ts"
import { lmdbNode } from "../../support/LmdbNode.ts"
import { kek } from "../../support/MemoryNode.ts"
import { cutOver, enableStorage, get, put, ready } from "../../support/NodeCalls.ts"
import { pagedRows } from "../../support/PagedRows.ts"
import { groupId, levelRow } from "../../support/SealingRows.ts"
import { seededNumbers } from "../../support/SeededNumbers.ts"

const root = mkdtempSync(join(tmpdir(), "sealog-checksums-"))
let directoryCount = 0
const newDirectory = () => join(root, String(++directoryCount))

afterAll(() => rmSync(root, { recursive: true, force: true }))

const level = levelRow(Level.rowChecksums)

/** Gives a new file checksums, and leaves it without rows. */
const withChecksums = Layer.effectDiscard(
  Effect.gen(function* () {
    const { hasChecksums } = yield* StateStore
    if (hasChecksums()) return
    yield* write([level])
    yield* write([{ ...level, value: undefined }])
    expect(hasChecksums()).toBe(true)
  })
)

StateStoreContract.suite("LMDB, with checksums", () => {
  const directory = newDirectory()
  return { open: () => Layer.provideMerge(withChecksums, Node.storesOffline({ directory })) }
})
StateStoreContract.suite("memory, with checksums", () => {
  const disk = new MemoryDisk()
  return {
    open: () =>
      Layer.provideMerge(
        withChecksums,
        Layer.provideMerge(
          StateStoreMemory.layer({ disk }),
          LogEnvironmentMemory.layer({ disk, groupId })
        )
      )
  }
})

const rows = Array.from({ length: 120 }, (_, at) => ({
  table: "kv" as const,
  key: Buffer.from(`key/${100 + at}`),
  value: Buffer.alloc(300, at)
}))
const textOf = (page: ReadonlyArray<Row>) =>
  page.map(({ key, value }) => `${keyText(key)}=${value[0]}`).join()

/** Expects that every read is right or refused. Returns the number of refusals. */
function refusalCountOf(reader: StateReader, context: string): number {
  const down = (range: KeyRange) => reader.range("kv", { ...range, reverse: true }).toReversed()
  const reads = rows.flatMap(
    ({ key }, at): Array<[number, number, () => ReadonlyArray<Row>]> => [
      [at, at + 1, () => [{ key, value: reader.get("kv", key) ?? Buffer.of() }]],
      [at, at + 3, () => reader.range("kv", { from: key, until: rows[at + 3]?.key })],
      [at, at + 3, () => down({ from: key, until: rows[at + 3]?.key })],
      [
        Math.max(0, at - 1),
        at + 1,
        () => down({ until: behind(key), limit: 2, toleratesBody: true })
      ],
      [
        at + 1,
        at + 3,
        () => reader.range("kv", { from: behind(key), limit: 2, toleratesBody: true })
      ]
    ]
  )
  return reads.filter(([from, until, read]) => {
    try {
      expect(textOf(read()), context).toBe(textOf(rows.slice(from, until)))
      return false
    } catch (error) {
      if (error instanceof RecordCorrupted) return true
      throw error
    }
  }).length
}

describe("a flipped bit in a row's key in a plaintext LMDB file", () => {
  const filled = Effect.fnUntraced(function* (head: typeof level) {
    const directory = newDirectory()
    yield* Effect.provide(write([head, ...rows]), Node.storesOffline({ directory }))
    const path = join(directory, "state", "0", "data.mdb")
    const file = readFileSync(path)
    const afterFlip = (at: number, bit: number, check: (reader: StateReader) => void) => {
      const copy = Buffer.from(file)
      copy[at]! ^= 1 << bit
      writeFileSync(path, copy)
      return Effect.map(StateStore, ({ reader }) => check(reader)).pipe(
        Effect.provide(Node.storesOffline({ directory }))
      )
    }
    const places = [...file.toString("latin1").matchAll(/key\/\d{3}/g)].map(({ index }) => index)
    return { afterFlip, file, places }
  })

  it.live(
    "never makes a read return wrong data, and a scan that tolerates damage still returns all other rows",
    () =>
      Effect.gen(function* () {
        const { afterFlip, places } = yield* filled(level)
        // The keys in a branch page lie close together, because they have no values.
        const inBranch = places.filter((place, at) => (places[at + 1] ?? Infinity) - place < 40)
        const reached = new Set<string>()
        for (let seed = 0; seed < 60; seed++) {
          const { below } = seededNumbers(seed)
          const choices = seed % 4 === 0 ? inBranch : places
          yield* afterFlip(choices[below(choices.length)]! + 3 + below(4), below(8), (reader) => {
            const context = `seed ${seed}`
            const refusalCount = refusalCountOf(reader, context)
            const all = pagedRows(reader, "kv", 1 + below(9))
            const at = all.findIndex(({ damage }) => damage)
            const others = (page: ReadonlyArray<Row>) =>
              textOf(page.filter((_, index) => index !== at))
            expect(others(all), context).toBe(others(rows))
            if (at >= 0) expect(refusalCount, context).toBeGreaterThan(0)
            if (refusalCount > 0) reached.add(at >= 0 ? "leaf" : "branch")
          })
        }
        expect(reached).toEqual(new Set(["leaf", "branch"]))
      })
  )

  it.live(
    "fails a range read instead of returning a key below the range's start, even without checksums",
    () =>
      Effect.gen(function* () {
        const { afterFlip, file } = yield* filled(levelRow(Level.rowChecksums - 1))
        const { key, value } = rows.at(-1)!
        const at = file.lastIndexOf(key, file.indexOf(value))
        yield* afterFlip(at, 6, (reader) => {
          expect(() => reader.range("kv", { from: rows[0]!.key })).toThrow(RecordCorrupted)
        })
      })
  )
})

it.live("a snapshot of the state store keeps its row count when more rows are written later", () =>
  Effect.gen(function* () {
    const { snapshot } = yield* StateStore
    const views = yield* Effect.forEach(rows.slice(0, 3), (row) =>
      Effect.andThen(write([row]), snapshot)
    )
    expect(views.map(({ rowCountOf }) => rowCountOf("kv"))).toEqual([1, 2, 3])
  }).pipe(Effect.scoped, Effect.provide(Node.storesOffline({ directory: newDirectory() })))
)

it.live.each([0, 1, 2])(
  "a state file without checksums gains them when it is rewritten after an upgrade, in encryption phase %i",
  (phase) =>
    Effect.gen(function* () {
      const directory = newDirectory()
      const nodeAt = (limit: number) =>
        lmdbNode({ directory, nodeName: "n1" as NodeName, beginSealed: false }).pipe(
          Layer.provideMerge([kek(), Logger.layer([]), Layer.succeed(LevelLimit, limit)])
        )
      const raise = Effect.gen(function* () {
        yield* ready
        yield* (yield* ClusterAdmin).raiseLevel
      })
      const hasChecksums = Effect.map(StateStore, (store) => store.hasChecksums())
      const valueCount = Effect.flatMap(Audit, ({ read }) =>
        Effect.map(read, ({ values }) => values)
      )
      yield* Effect.gen(function* () {
        yield* raise
        if (phase >= 1) yield* enableStorage
        if (phase >= 2) yield* cutOver
        yield* put("a", "1")
        yield* StateScrub.renew(groupId)
      }).pipe(Effect.provide(nodeAt(Level.rowChecksums - 1)))
      yield* Effect.gen(function* () {
        yield* ready
        if (phase >= 2) yield* (yield* RaftEngine).sealingReady
        yield* raise
        const before = yield* valueCount
        expect(yield* hasChecksums).toBe(false)
        yield* StateScrub.renew(groupId)
        expect(yield* valueCount).toEqual(before)
      }).pipe(Effect.provide(nodeAt(Level.rowChecksums)))
      const reopened = Effect.andThen(ready, Effect.all([hasChecksums, get("a")]))
      expect(yield* Effect.provide(reopened, nodeAt(Level.rowChecksums))).toEqual([true, "1"])
    })
)
