/** Compares a log on LMDB with a list, for entries of all sizes. */
import { mkdtempSync, rmSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { afterAll, describe, expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import { open } from "lmdb"
import type { GroupId, LogIndex, Term } from "../../../src/domain/Ids.ts"
import * as Level from "../../../src/domain/membership/level/Level.ts"
import * as EntryRecord from "../../../src/domain/replication/log/EntryRecord.ts"
import * as DataDirectoryLock from "../../../src/layers/storage/DataDirectoryLock.ts"
import * as LogEnvironmentLmdb from "../../../src/layers/storage/LogEnvironmentLmdb.ts"
import { pieceBytes } from "../../../src/layers/storage/LogRowsLmdb.ts"
import { RaftLogStore } from "../../../src/services/storage/RaftLogStore.ts"

const root = mkdtempSync(join(tmpdir(), "sealog-rows-"))
afterAll(() => rmSync(root, { recursive: true, force: true }))

const groupId = 0 as GroupId
const layerOf = (directory: string) =>
  LogEnvironmentLmdb.layer({ groupId, mapSizeBytes: 64 << 20 }).pipe(
    Layer.provide(DataDirectoryLock.layer({ directory }))
  )

/** Returns an entry whose record takes `recordBytes` bytes. */
const entryOf = (index: number, recordBytes: number, term = 1) => ({
  ...{ index: index as LogIndex, term: term as Term, kind: "normal" as const },
  data: Buffer.alloc(recordBytes - EntryRecord.overheadBytes, index + 31 * term)
})
const sizes = [
  20,
  pieceBytes - 1,
  pieceBytes,
  pieceBytes + 1,
  2 * pieceBytes,
  140_000,
  5 * pieceBytes + 7
]
const written = sizes.map((size, at) => entryOf(at + 1, size))

const all = Effect.map(RaftLogStore, ({ reader }) =>
  reader.entries(reader.firstIndex(), (reader.lastIndex() + 1) as LogIndex, 1 << 30)
)
const persist = (entries: ReadonlyArray<ReturnType<typeof entryOf>>) =>
  Effect.flatMap(RaftLogStore, (log) => log.persist({ entries, hardState: undefined }))

/** Returns a log that splits large entries into pieces, with one entry of each size. */
const filledLog = Effect.gen(function* () {
  const log = yield* RaftLogStore
  yield* log.raiseFormat(Level.splitEntries)
  yield* persist(written)
  return log
})

/** Counts the rows in the tables of a closed log. */
const rowsIn = async (directory: string) => {
  const environment = open({ path: join(directory, "log"), pageSize: 8192, maxDbs: 8 })
  const countOf = (name: string) =>
    (environment.openDB({ name }).getStats() as { entryCount: number }).entryCount
  const rows = { entries: countOf("entries"), pieces: countOf("pieces") }
  await environment.close()
  return rows
}

const piecesOf = (bytes: number) => Math.ceil(bytes / pieceBytes) - 1

describe("the log on LMDB, which splits large entries into chunks,", () => {
  it.live(
    "splits entries only after its format version is raised, and reads both split and unsplit entries",
    () => {
      const directory = join(root, "cut")
      return Effect.gen(function* () {
        yield* persist(written).pipe(Effect.provide(layerOf(directory)))
        expect(yield* Effect.promise(() => rowsIn(directory))).toEqual({ entries: 7, pieces: 0 })
        const later = sizes.map((size, at) => entryOf(at + 8, size))
        yield* Effect.gen(function* () {
          const log = yield* RaftLogStore
          yield* log.raiseFormat(Level.splitEntries)
          yield* persist(later)
        }).pipe(Effect.provide(layerOf(directory)))
        const pieces = sizes.reduce((sum, size) => sum + piecesOf(size), 0)
        expect(yield* Effect.promise(() => rowsIn(directory))).toEqual({ entries: 14, pieces })
        expect(yield* all.pipe(Effect.provide(layerOf(directory)))).toEqual([...written, ...later])
      })
    }
  )

  it.live("leaves no chunk of an entry that is replaced, compacted or truncated", () => {
    const directory = join(root, "gone")
    return Effect.gen(function* () {
      yield* Effect.gen(function* () {
        const log = yield* filledLog
        // Of the last two entries, one is replaced by a shorter entry and the other is truncated away.
        yield* persist([entryOf(6, 3 * pieceBytes, 2)])
        yield* log.compact({ through: 5 as LogIndex, cutover: 0 as LogIndex })
      }).pipe(Effect.provide(layerOf(directory)))
      expect(yield* Effect.promise(() => rowsIn(directory))).toEqual({ entries: 1, pieces: 2 })
      const remaining = yield* all.pipe(Effect.provide(layerOf(directory)))
      expect(remaining).toEqual([entryOf(6, 3 * pieceBytes, 2)])
    })
  })

  it.live("writes every chunk, even if the LMDB table has a stray chunk with a higher key", () => {
    const directory = join(root, "stray")
    const stray = async () => {
      const binary = { encoding: "binary", keyEncoding: "binary" } as const
      const path = join(directory, "log")
      const environment = open<Buffer, Buffer>({ path, pageSize: 8192, maxDbs: 8, ...binary })
      const key = Buffer.alloc(10, 0xff)
      await environment.openDB<Buffer, Buffer>({ name: "pieces", ...binary }).put(key, key)
      await environment.close()
    }
    return Effect.gen(function* () {
      yield* Effect.asVoid(RaftLogStore).pipe(Effect.provide(layerOf(directory)))
      yield* Effect.promise(stray)
      yield* Effect.asVoid(filledLog).pipe(Effect.provide(layerOf(directory)))
      expect(yield* all.pipe(Effect.provide(layerOf(directory)))).toEqual(written)
    })
  })

  it.live("keeps every chunk when it is copied to a new file", () => {
    const directory = join(root, "anew")
    return Effect.gen(function* () {
      yield* Effect.gen(function* () {
        const log = yield* filledLog
        yield* log.writeAnew
        yield* persist([entryOf(8, 140_000)])
        expect(yield* all).toEqual([...written, entryOf(8, 140_000)])
      }).pipe(Effect.provide(layerOf(directory)))
      expect(yield* all.pipe(Effect.provide(layerOf(directory)))).toHaveLength(8)
    })
  })
})
