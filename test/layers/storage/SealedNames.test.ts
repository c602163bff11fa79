/** Runs the contracts of `StateStore` on files that seal their names, on LMDB and in memory. */
import { mkdtempSync, readdirSync, readFileSync, rmSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { afterAll, describe, expect, it, onTestFinished, vi } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as NamesRecord from "../../../src/domain/encryption/names/NamesRecord.ts"
import { StateFile } from "../../../src/domain/encryption/names/StateFile.ts"
import * as FormatVersion from "../../../src/domain/storage/FormatVersion.ts"
import * as Node from "../../../src/layers/node/Node.ts"
import type { TableDatabase } from "../../../src/layers/storage/LmdbEnvironment.ts"
import * as LogEnvironmentMemory from "../../../src/layers/storage/LogEnvironmentMemory.ts"
import { MemoryDisk } from "../../../src/layers/storage/MemoryDisk.ts"
import * as StateStoreMemory from "../../../src/layers/storage/StateStoreMemory.ts"
import { StateStore } from "../../../src/services/storage/StateStore.ts"
import * as SealedNames from "../../contracts/SealedNames.ts"
import { audit, rowsOf, sealedUnder, unlock, write } from "../../contracts/SealedNames.ts"
import * as StateGenerationsContract from "../../contracts/StateGenerations.ts"
import * as StateStoreContract from "../../contracts/StateStore.ts"
import { groupId, sealingRows, sidecarRow } from "../../support/SealingRows.ts"
import { rewriteTables } from "../../support/StoppedDirectory.ts"

const root = mkdtempSync(join(tmpdir(), "sealog-names-"))
let directoryCount = 0

afterAll(() => rmSync(root, { recursive: true, force: true }))

function lmdbStores() {
  const directory = join(root, String(++directoryCount))
  return {
    directory,
    open: () => Node.storesOffline({ directory }),
    holds: (text: string) =>
      readdirSync(directory, { recursive: true, withFileTypes: true })
        .filter((entry) => entry.isFile())
        .some(({ name, parentPath }) => readFileSync(join(parentPath, name)).includes(text))
  }
}

function memoryStores(): SealedNames.SealedStores {
  const disk = new MemoryDisk()
  return {
    open: () =>
      Layer.provideMerge(
        StateStoreMemory.layer({ disk }),
        LogEnvironmentMemory.layer({ disk, groupId })
      ),
    holds: (text) => {
      const { sealedTables, tables } = disk.state
      return Object.values(sealedTables.meta.size > 0 ? sealedTables : tables)
        .flatMap((table) => table.range({}))
        .some(({ key, value }) => Buffer.concat([key, value]).includes(text))
    }
  }
}

for (const [name, makeStores] of [
  ["LMDB", lmdbStores],
  ["memory", memoryStores]
] as const) {
  SealedNames.suite(name, makeStores)
  StateStoreContract.suite(`${name}, sealed`, () => SealedNames.sealed(makeStores()))
  StateGenerationsContract.suite(`${name}, sealed`, () => SealedNames.sealed(makeStores()))
}

/** Three names of this length fill a leaf, so the sweep needs several writes. */
const longRows = rowsOf("kv", 1_500).map((row) => ({
  ...row,
  key: Buffer.concat([row.key, Buffer.alloc(1_000)])
}))
const fillLong = Effect.andThen(unlock(1, 2), write([...sealingRows(1), ...longRows]))

/** Runs `start`, and waits for the write that leaves the file without work. It asks for no write itself. */
const untilSwept = <E, R>(start: Effect.Effect<void, E, R>) =>
  Effect.gen(function* () {
    const swept = Promise.withResolvers<void>()
    const { written } = StateFile.prototype
    const spy = vi.spyOn(StateFile.prototype, "written").mockImplementation(function (
      this: StateFile
    ) {
      written.call(this)
      if (!this.hasWork) swept.resolve()
    })
    onTestFinished(() => spy.mockRestore())
    yield* start
    yield* Effect.promise(() => swept.promise)
  })

describe("the re-encryption of key names on LMDB after a rotation", () => {
  it.live("finishes even if the store receives no further writes", () =>
    Effect.gen(function* () {
      yield* fillLong
      yield* untilSwept(SealedNames.commit([sidecarRow(2)]))
      expect(yield* audit).toEqual(sealedUnder(2, longRows.length))
    }).pipe(Effect.provide(lmdbStores().open()))
  )

  it.live(
    "does not delay closing the store, and finishes after a restart in which only the new DEK is loaded",
    () => {
      const { open } = lmdbStores()
      return Effect.gen(function* () {
        yield* Effect.provide(Effect.andThen(fillLong, SealedNames.commit([sidecarRow(2)])), open())
        yield* Effect.gen(function* () {
          expect((yield* audit).sealed.map(({ keyId }) => keyId)).toEqual([1, 2])
          yield* untilSwept(unlock(2))
          expect(yield* audit).toEqual(sealedUnder(2, longRows.length))
          expect((yield* StateStore).reader.range("kv", {})).toHaveLength(longRows.length)
        }).pipe(Effect.provide(open()))
      })
    }
  )
})

describe("a damaged LMDB state file with encrypted key names", () => {
  type Edit = (tables: Readonly<Record<"kv" | "meta" | "names", TableDatabase>>) => unknown
  const afterEdit = (edit: Edit) =>
    Effect.gen(function* () {
      const { directory, open } = lmdbStores()
      const fill = Effect.andThen(unlock(1), write([...sealingRows(1), ...rowsOf("kv", 3)]))
      yield* Effect.provide(fill, open())
      const tables = ["kv", "meta", "names"] as const
      yield* rewriteTables({ directory, environment: "state", tables }, edit)
      return yield* Effect.provide(audit, open())
    })
  const plaintextFormat = FormatVersion.encode("state", groupId)

  it.live.each<[string, string, Edit]>([
    ["the NamesRecord is missing", "missing", ({ meta }) => meta.remove(NamesRecord.key)],
    [
      "the NamesRecord is truncated",
      "truncated",
      ({ meta }) => meta.put(NamesRecord.key, Buffer.of(1))
    ],
    [
      "the format version is that of a plaintext file",
      "inconsistent",
      ({ meta }) => meta.put(FormatVersion.key, plaintextFormat)
    ]
  ])("fails to open with RecordCorrupted if its metadata is invalid: %s", ([, reason, edit]) =>
    Effect.map(Effect.flip(afterEdit(edit)), (error) => {
      expect(error).toMatchObject({ _tag: "RecordCorrupted", record: "names", reason })
    })
  )

  it.live.each<[string, number, Edit]>([
    ["a row is not in the name tree", 1, ({ kv }) => kv.put(Buffer.from("a name"), Buffer.of(1))],
    ["a node of the name tree is missing", 3, ({ names }) => names.remove(Buffer.alloc(6))],
    [
      "a node of the name tree is truncated",
      3,
      ({ names }) => names.put(Buffer.alloc(6), Buffer.of(0, 3))
    ]
  ])("has the affected names counted as unreadable by the audit: %s", ([, unreadableCount, edit]) =>
    Effect.map(afterEdit(edit), (count) => {
      expect(count).toMatchObject({ unreadableCount })
    })
  )
})
