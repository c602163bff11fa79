/** SPEC §8: a rewritten log file contains no bytes of removed entries. */
import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  rmSync,
  statSync,
  writeFileSync
} from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { afterAll, describe, expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import * as DiskScan from "../../../scripts/processes/DiskScan.ts"
import type { LogIndex, Term } from "../../../src/domain/Ids.ts"
import { RaftLogStore } from "../../../src/services/storage/RaftLogStore.ts"
import * as FileSteps from "../../support/FileSteps.ts"
import { storesIn } from "../../support/SnapshotStores.ts"

const root = mkdtempSync(join(tmpdir(), "sealog-log-file-"))
afterAll(() => rmSync(root, { recursive: true, force: true }))

const at = (index: number) => index as LogIndex
const canary = "an entry in clear"

const isInFile = (directory: string) =>
  Effect.map(
    Effect.promise(() => DiskScan.scanFile(join(directory, "log/data.mdb"), [canary])),
    ([isFound]) => isFound
  )

describe("the LMDB file of the Raft log", () => {
  it.live("holds the bytes of compacted entries until the log is copied to a new file", () => {
    const directory = join(root, "forgotten")
    return Effect.gen(function* () {
      const log = yield* RaftLogStore
      const entries = Array.from({ length: 100 }, (_, offset) => ({
        index: at(offset + 1),
        term: 1 as Term,
        kind: "normal" as const,
        data: Buffer.from(offset < 90 ? `${canary} `.repeat(200) : "sealed")
      }))
      yield* log.persist({ entries, hardState: undefined })
      yield* log.compact({ through: at(90), cutover: at(0) })
      expect(yield* isInFile(directory)).toBe(true)
      yield* log.writeAnew
      expect(yield* isInFile(directory)).toBe(false)
      expect(readdirSync(join(directory, "log")).toSorted()).toEqual(["data.mdb", "lock.mdb"])
      expect(log.reader.entries(at(91), at(101), 1 << 20)).toHaveLength(10)
    }).pipe(Effect.provide(storesIn(directory)))
  })

  it.live(
    "stays readable, but takes no waiting commit, if the rename of its copy cannot be synced",
    () => {
      const directory = join(root, "not-synced")
      const entriesAt = (index: number) => ({
        entries: [
          { index: at(index), term: 1 as Term, kind: "normal" as const, data: Buffer.of(1) }
        ],
        hardState: undefined
      })
      const inodeOf = () => statSync(join(directory, "log/data.mdb")).ino
      return Effect.gen(function* () {
        const log = yield* RaftLogStore
        yield* log.persist(entriesAt(1))
        const oldInode = inodeOf()
        let waiting: Fiber.Fiber<void, unknown> | undefined
        // The first step after the two renames is the sync.
        const failure = yield* FileSteps.beforeEach(Effect.flip(log.writeAnew), () => {
          if (
            inodeOf() === oldInode ||
            existsSync(join(directory, "log/successor.unfinished/lock.mdb"))
          )
            return
          waiting ??= Effect.runFork(log.persist(entriesAt(2)))
          throw new Error("EIO")
        })
        expect(failure._tag).toBe("LogWriteFailure")
        expect((yield* Fiber.await(waiting!))._tag).toBe("Failure")
        expect(() => log.hardState()).not.toThrow()
      }).pipe(Effect.provide(storesIn(directory)))
    }
  )

  it.live("has its half-written copy, left by a crash, removed at the next start", () => {
    const directory = join(root, "half-made")
    const open = <A, E>(body: Effect.Effect<A, E, RaftLogStore>) =>
      Effect.provide(body, storesIn(directory))
    return Effect.gen(function* () {
      yield* open(Effect.asVoid(RaftLogStore))
      const halfMade = join(directory, "log/successor.unfinished")
      mkdirSync(halfMade)
      writeFileSync(join(halfMade, "data.mdb"), canary)
      yield* open(
        Effect.map(RaftLogStore, ({ writtenAnew }) => expect(writtenAnew()).toBeUndefined())
      )
      expect(existsSync(halfMade)).toBe(false)
    })
  })
})
