/** SPEC §18: both stores rewrite the state while commits continue, and survive a crash at any point. */

import { mkdtempSync, readdirSync, rmSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { afterAll, describe, expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Layer from "effect/Layer"
import * as Scope from "effect/Scope"
import * as Semaphore from "effect/Semaphore"
import * as DiskScan from "../../../../scripts/processes/DiskScan.ts"
import type { LogIndex, Term } from "../../../../src/domain/Ids.ts"
import type { Verify } from "../../../../src/domain/replication/snapshot/StateCopy.ts"
import type { Row, StateReader } from "../../../../src/domain/storage/StateTransaction.ts"
import * as StateScrub from "../../../../src/layers/encryption/cleanup/StateScrub.ts"
import * as LogEnvironmentMemory from "../../../../src/layers/storage/LogEnvironmentMemory.ts"
import { MemoryDisk } from "../../../../src/layers/storage/MemoryDisk.ts"
import * as StateStoreMemory from "../../../../src/layers/storage/StateStoreMemory.ts"
import type { EngineFailure } from "../../../../src/services/replication/EngineFailure.ts"
import { RaftEngine } from "../../../../src/services/replication/RaftEngine.ts"
import { RaftLogStore } from "../../../../src/services/storage/RaftLogStore.ts"
import { StateStore } from "../../../../src/services/storage/StateStore.ts"
import { FailingDisk } from "../../../support/FailingDisk.ts"
import { contentOf, fill, groupId, stateAt } from "../../../support/SnapshotStates.ts"
import { storesIn } from "../../../support/SnapshotStores.ts"
import { idleEngine } from "../../../support/StoresRenewed.ts"

const root = mkdtempSync(join(tmpdir(), "sealog-renewal-"))
afterAll(() => rmSync(root, { recursive: true, force: true }))

const memoryStores = (disk: MemoryDisk) =>
  Layer.provideMerge(
    StateStoreMemory.layer({ disk }),
    LogEnvironmentMemory.layer({ disk, groupId })
  )

const hex = (bytes: Uint8Array) => Buffer.from(bytes).toString("hex")

const renewed = Effect.provide(StateScrub.renew(groupId), idleEngine)

const content = Effect.map(StateStore, ({ reader }) => contentOf(reader))

const prepare = Effect.gen(function* () {
  const log = yield* RaftLogStore
  const entry = {
    index: 1 as LogIndex,
    term: 1 as Term,
    kind: "noop",
    data: Buffer.alloc(0)
  } as const
  const hardState = { term: 1 as Term, vote: undefined, commit: 1 as LogIndex }
  yield* log.persist({ entries: [entry], hardState })
  yield* fill(stateAt(1, 1), { count: 3_000, valueBytes: 500 })
})

const makes = { LMDB: () => storesIn(join(root, "LMDB")), memory: () => undefined }

describe("the scrub that copies the state into a new file", () => {
  it.live("says how many rows it has copied", () => {
    let count = 0
    const renewal = StateScrub.renew(groupId, (rowCount) => {
      count += rowCount
    })
    return Effect.gen(function* () {
      yield* prepare
      yield* Effect.provide(renewal, idleEngine)
      expect(count).toBe((yield* StateStore).sizeOf().rowCount)
    }).pipe(Effect.provide(memoryStores(new MemoryDisk())))
  })

  it.live.each(["sidecar", "members"] as const)(
    "fails with StateDamaged before copying any row if a table that decides whether key names are encrypted is damaged: %s",
    (table) =>
      Effect.gen(function* () {
        yield* prepare
        const { reader, transact } = yield* StateStore
        const { key, value } = reader.range(table, { limit: 1 })[0]!
        transact((transaction) => transaction.put(table, key, value.toReversed()))
        let count = 0
        const countRow: Verify = () => (_, row) => {
          count += 1
          return row.value
        }
        const renewal = StateScrub.renew(groupId, () => {}, countRow)
        expect((yield* Effect.flip(Effect.provide(renewal, idleEngine)))._tag).toBe("StateDamaged")
        expect(count).toBe(0)
      }).pipe(Effect.provide(memoryStores(new MemoryDisk())))
  )

  const misreadings = {
    "has 2999 rows instead of 3000": (rows) => rows.filter(({ key }) => !isSeventh(key)),
    "out of order": (rows) => (rows.some(({ key }) => isSeventh(key)) ? rows.toReversed() : rows)
  } satisfies Record<string, (rows: ReadonlyArray<Row>) => ReadonlyArray<Row>>
  const isSeventh = (key: Uint8Array) => Buffer.from(key).toString() === "key-000000007"

  it.live.each(
    Object.keys(makes).flatMap((name) =>
      Object.entries(misreadings).map(([detail, misread]) => ({ detail, misread, name }))
    )
  )(
    "keeps the old file if its scan is wrong: $detail (store: $name)",
    ({ detail, misread, name }) =>
      Effect.gen(function* () {
        yield* prepare
        const store = yield* StateStore
        const reader: StateReader = {
          get: (table, key) => store.reader.get(table, key),
          range: (table, range) => misread(store.reader.range(table, range))
        }
        const renewal = StateScrub.renew(groupId, undefined, () => (_, row) => row.value).pipe(
          Effect.provide(idleEngine)
        )
        const misled = Effect.provideService(renewal, StateStore, { ...store, reader })
        expect(yield* Effect.flip(misled)).toMatchObject({
          _tag: "StateDamaged",
          detail: expect.stringContaining(detail)
        })
        expect(store.generation()).toBe(0)
        yield* renewal
        expect(store.sizeOf("kv").rowCount).toBe(3_000)
      }).pipe(
        Effect.provide(
          name === "LMDB" ? storesIn(join(root, detail)) : memoryStores(new MemoryDisk())
        )
      )
  )

  for (const name of Object.keys(makes) as ReadonlyArray<keyof typeof makes>) {
    it.live(`includes every change that is committed during the copy (store: ${name})`, () => {
      const disk = new MemoryDisk()
      const open = () => makes[name]() ?? memoryStores(disk)
      return Effect.gen(function* () {
        const after = yield* Effect.gen(function* () {
          const { durable, reader, snapshot, transact, writtenAnew } = yield* StateStore
          yield* prepare
          const scope = yield* Scope.make()
          const old = yield* Scope.provide(snapshot, scope)
          const before = contentOf(old.reader)
          let isOver = false
          let count = 0
          const newest = Buffer.from("newest")
          const model = new Map(
            reader.range("kv", {}).map(({ key, value }) => [hex(key), hex(value)])
          )
          // Nothing is applied between two rounds.
          const round = yield* Semaphore.make(1)
          const commit = Effect.sync(() =>
            transact((transaction) => {
              const put = (key: Buffer, value: Buffer) => {
                model.set(hex(key), hex(value))
                transaction.put("kv", key, value)
              }
              put(newest, Buffer.from(`${count}`))
              put(Buffer.from(`key-${count % 900}`), Buffer.of(count % 256))
              const removed = Buffer.from(`key-${String(count % 3_000).padStart(9, "0")}`)
              model.delete(hex(removed))
              transaction.remove("kv", removed)
            })
          )
          const writes = Effect.gen(function* () {
            while (!isOver) {
              count += 1
              yield* round.withPermits(1)(commit)
              yield* Effect.yieldNow
              // A reader never sees an older state.
              expect(reader.get("kv", newest)).toEqual(Buffer.from(`${count}`))
            }
          })
          const engine = Layer.succeed(RaftEngine, {
            betweenRounds: (work) => round.withPermits(1)(Effect.orDie(work))
          } as Partial<RaftEngine["Service"]> as RaftEngine["Service"])
          const renewedBeside = Effect.provide(StateScrub.renew(groupId), engine)
          const renewals = Effect.gen(function* () {
            yield* renewedBeside
            yield* renewedBeside
            isOver = true
          })
          yield* Effect.all([writes, renewals], { concurrency: "unbounded", discard: true })
          const rows = reader.range("kv", {}).map(({ key, value }) => [hex(key), hex(value)])
          expect(rows).toEqual([...model].toSorted(([a], [b]) => (a < b ? -1 : 1)))
          expect(count).toBeGreaterThan(0)
          expect(writtenAnew()).toBe(1)
          // A transfer that is reading the old state can continue.
          expect(contentOf(old.reader)).toEqual(before)
          yield* Scope.close(scope, Exit.void)
          yield* Effect.flatMap(StateStore, ({ flush }) => flush)
          const finalContent = yield* content
          expect(contentOf(durable)).toEqual(finalContent)
          expect(finalContent).not.toEqual(before)
          return finalContent
        }).pipe(Effect.provide(open()))
        const again = yield* Effect.provide(
          Effect.all([content, Effect.map(RaftLogStore, (log) => log.snapshotPointer())]),
          open()
        )
        expect(again[0]).toEqual(after)
        expect(again[1]).toMatchObject({ index: 0, generation: 2 })
      })
    })
  }

  it.live("is abandoned if a snapshot has replaced the state, or is about to", () => {
    const disk = new MemoryDisk()
    return Effect.gen(function* () {
      const log = yield* RaftLogStore
      const store = yield* StateStore
      yield* prepare
      const arriving = yield* store.stage
      yield* arriving.write([{ table: "kv", key: Buffer.of(1), value: Buffer.of(1) }])
      yield* arriving.complete
      expect(yield* Effect.flip(renewed)).toMatchObject({ _tag: "Replaced" })
      const installed = store.install(arriving, log.replaceState(arriving.generation))
      const engine = Layer.effect(
        RaftEngine,
        Effect.map(RaftEngine, (idle) => ({
          ...idle,
          betweenRounds: <A>(work: Effect.Effect<A, EngineFailure>) =>
            Effect.andThen(Effect.orDie(installed), idle.betweenRounds(work))
        }))
      ).pipe(Layer.provide(idleEngine))
      const overtaken = Effect.provide(StateScrub.renew(groupId), engine)
      expect(yield* Effect.flip(overtaken)).toMatchObject({ _tag: "Replaced" })
      expect(log.snapshotPointer().generation).toBe(arriving.generation)
      expect(store.reader.range("kv", {})).toHaveLength(1)
      yield* renewed
      expect(store.reader.range("kv", {})).toHaveLength(1)
    }).pipe(Effect.scoped, Effect.provide(memoryStores(disk)))
  })

  it.live("leaves no bytes of an overwritten value in the state file", () => {
    const directory = join(root, "canary")
    const canary = "a value in clear"
    const isInFile = Effect.map(
      Effect.promise(() => DiskScan.scan(join(directory), [canary])),
      ([hit]) => hit!.inState
    )
    const key = Buffer.from("a key")
    return Effect.gen(function* () {
      const { flush, transact } = yield* StateStore
      yield* prepare
      transact((transaction) => transaction.put("kv", key, Buffer.from(canary.repeat(2_000))))
      yield* flush
      transact((transaction) => transaction.put("kv", key, Buffer.from("sealed")))
      yield* flush
      expect(yield* isInFile).toBe(true)
      yield* renewed
      yield* flush
      while (readdirSync(join(directory, "state")).length > 1) yield* Effect.sleep(10)
      expect(yield* isInFile).toBe(false)
    }).pipe(Effect.provide(storesIn(directory)))
  })

  it.live(
    "leaves either the complete old state or the complete new state if the node crashes after any write to the log store",
    () =>
      Effect.gen(function* () {
        const generations: Array<number> = []
        for (const commits of [0, 1, 2]) {
          const disk = new FailingDisk()
          const before = yield* Effect.gen(function* () {
            yield* prepare
            disk.commitsLeft = commits
            const before = yield* content
            yield* Effect.exit(renewed)
            return before
          }).pipe(Effect.provide(memoryStores(disk)))
          disk.crash({ keptCommits: 0 })
          disk.commitsLeft = Number.POSITIVE_INFINITY
          expect(yield* Effect.provide(content, memoryStores(disk))).toEqual(before)
          generations.push(disk.generation)
          expect(disk.generations).toEqual([disk.generation])
        }
        expect(generations).toEqual([0, 1, 1])
      })
  )

  it.effect.each([
    { writer: "adds keys that sort last", keyOf: (count: number) => `z-${1e9 + count}` },
    { writer: "adds keys that sort first", keyOf: (count: number) => `a-${1e9 - count}` },
    { writer: "overwrites keys", keyOf: (count: number) => `a-${count % 300}` }
  ])("ends in short pauses of the engine beside a faster writer that $writer", ({ keyOf }) =>
    Effect.gen(function* () {
      yield* prepare
      const store = yield* StateStore
      const value = Buffer.alloc(65_536)
      let writeCount = 0
      /** Changes 2 MiB, which is eight pages of the copy. */
      const round = Effect.sync(() => {
        expect(writeCount).toBeLessThan(2_000)
        store.transact((transaction) => {
          for (let at = 0; at < 32; at++)
            transaction.put("kv", Buffer.from(keyOf(writeCount++)), value)
        })
      })
      let pausedPageCount: number | undefined
      const pauses: Array<number> = []
      const betweenRounds = <A>(work: Effect.Effect<A, EngineFailure>) =>
        Effect.gen(function* () {
          yield* round
          pausedPageCount = 0
          const result = yield* Effect.orDie(work)
          pauses.push(pausedPageCount)
          pausedPageCount = undefined
          return result
        })
      const afterPage = Effect.suspend(() =>
        pausedPageCount === undefined ? round : Effect.succeed(pausedPageCount++)
      )
      const stage = Effect.map(store.stage, (staging) => {
        const write = staging.write.bind(staging)
        const writeSlowly: typeof write = (rows) => Effect.tap(write(rows), afterPage)
        return Object.assign(staging, { write: writeSlowly })
      })
      yield* StateScrub.renew(groupId).pipe(
        Effect.provideService(StateStore, { ...store, stage }),
        Effect.provideService(RaftEngine, { betweenRounds } as RaftEngine["Service"])
      )
      expect(store.generation()).toBe(1)
      const keys = new Set(Array.from({ length: writeCount }, (_, at) => keyOf(at)))
      expect([...keys].filter((key) => !store.reader.get("kv", Buffer.from(key)))).toEqual([])
      // Twice the round, one instalment of four pages, and the ends of the tables.
      expect(Math.max(...pauses)).toBeLessThanOrEqual(2 * 8 + 4 + 8)
    }).pipe(Effect.provide(memoryStores(new MemoryDisk())))
  )
})
