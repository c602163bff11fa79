/**
 * Tests rewriting a log's file and switching to another state, in every layer of `RaftLogStore` (SPEC §8).
 */
import { describe, expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import type { LogIndex, StateGeneration, Term } from "../../src/domain/Ids.ts"
import type { Entry } from "../../src/domain/replication/raft/Entry.ts"
import { RaftLogStore } from "../../src/services/storage/RaftLogStore.ts"
import { StateStore } from "../../src/services/storage/StateStore.ts"
import type { MakeStores } from "./Stores.ts"

const at = (index: number) => index as LogIndex

const entryOf = (index: number): Entry => ({
  index: at(index),
  term: 1 as Term,
  kind: "normal",
  data: Buffer.from(`data ${index}`)
})

const append = (from: number, until: number) =>
  Effect.flatMap(RaftLogStore, (log) =>
    log.persist({
      entries: Array.from({ length: until - from }, (_, offset) => entryOf(from + offset)),
      hardState: { term: 1 as Term, vote: undefined, commit: at(until - 1) }
    })
  )

const content = Effect.map(RaftLogStore, ({ hardState, reader, snapshotPointer, writtenAnew }) => ({
  pointer: snapshotPointer(),
  hardState: hardState(),
  entries: reader.entries(reader.firstIndex(), at(reader.lastIndex() + 1), 1 << 30),
  since: writtenAnew()
}))

export function suite(name: string, makeStores: MakeStores): void {
  describe(`a log that is copied to a new file: ${name}`, () => {
    it.live(
      "keeps its content, and reports the first index that the new file has held, also after it is reopened",
      () => {
        const stores = makeStores()
        return Effect.gen(function* () {
          const after = yield* Effect.gen(function* () {
            const log = yield* RaftLogStore
            yield* append(1, 301)
            expect(log.writtenAnew()).toBeUndefined()
            yield* log.writeAnew
            expect(log.writtenAnew()).toBe(1)
            yield* log.compact({ through: at(280), cutover: at(7) })
            const before = yield* content
            yield* log.writeAnew
            expect(yield* content).toEqual({ ...before, since: 281 })
            yield* append(301, 311)
            return yield* content
          }).pipe(Effect.provide(stores.open()))
          expect(after.entries).toHaveLength(30)
          yield* Effect.gen(function* () {
            expect(yield* content).toEqual(after)
            yield* append(311, 312)
          }).pipe(Effect.provide(stores.open()))
        })
      }
    )

    it.live("keeps every concurrent write, and serves reads during the copy", () => {
      const stores = makeStores()
      return Effect.gen(function* () {
        yield* Effect.gen(function* () {
          const { reader, writeAnew } = yield* RaftLogStore
          yield* append(1, 2_000)
          let next = 2_000
          let isOver = false
          const writes = Effect.gen(function* () {
            while (!isOver) {
              yield* append(next, next + 3)
              next += 3
              expect(reader.entries(at(next - 2), at(next), 1 << 20)).toHaveLength(2)
              yield* Effect.yieldNow
            }
          })
          const renewals = Effect.gen(function* () {
            for (let count = 0; count < 5; count++) {
              yield* writeAnew
              yield* Effect.yieldNow
            }
            isOver = true
          })
          yield* Effect.all([writes, renewals], { concurrency: "unbounded", discard: true })
          expect((yield* content).entries).toHaveLength(next - 1)
        }).pipe(Effect.provide(stores.open()))
        const { entries } = yield* Effect.provide(content, stores.open())
        expect(entries).toEqual(entries.map((_, offset) => entryOf(offset + 1)))
      })
    })

    it.live(
      "reports the index of the next entry as the new file's first index if all entries were compacted",
      () => {
        const stores = makeStores()
        return Effect.gen(function* () {
          const log = yield* RaftLogStore
          yield* append(1, 11)
          yield* log.compact({ through: at(10), cutover: at(0) })
          yield* log.writeAnew
          expect(log.writtenAnew()).toBe(11)
          yield* append(11, 12)
          expect((yield* content).entries).toEqual([entryOf(11)])
        }).pipe(Effect.provide(stores.open()))
      }
    )

    it.live(
      "keeps its entries when `replaceState` points it to a newer state generation, and refuses a generation that is not newer",
      () => {
        const stores = makeStores()
        return Effect.gen(function* () {
          const after = yield* Effect.gen(function* () {
            const log = yield* RaftLogStore
            const store = yield* StateStore
            yield* append(1, 21)
            yield* log.compact({ through: at(5), cutover: at(0) })
            const before = yield* content
            const staging = yield* store.stage
            yield* staging.complete
            yield* store.install(staging, log.replaceState(staging.generation))
            const after = yield* content
            expect(after).toEqual({ ...before, pointer: { ...before.pointer, generation: 1 } })
            const again = yield* Effect.exit(log.replaceState(1 as StateGeneration))
            expect(JSON.stringify(again)).toContain("Invariant")
            return after
          }).pipe(Effect.scoped, Effect.provide(stores.open()))
          expect(yield* Effect.provide(content, stores.open())).toEqual(after)
        })
      }
    )
  })
}
