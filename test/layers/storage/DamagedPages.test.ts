/** SPEC §26: a damaged page fails only the reads that need it, and a lost row never looks absent. */
import { closeSync, openSync, readFileSync, writeSync } from "node:fs"
import { join } from "node:path"
import { expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import { RecordCorrupted } from "../../../src/domain/base/bytes/Errors.ts"
import { lmdbPageBytes } from "../../../src/domain/Limits.ts"
import * as Node from "../../../src/layers/node/Node.ts"
import { StateStore } from "../../../src/services/storage/StateStore.ts"
import { inflictOnEntry } from "../../damage-rounds/FileDamage.ts"
import { temporaryDirectory } from "../../support/ProcessSealog.ts"

const keyOf = (at: number): Buffer => Buffer.from(`k/${String(at).padStart(3, "0")}`)
const keys = Array.from({ length: 300 }, (_, at) => keyOf(at))

const setUp = Effect.gen(function* () {
  const directory = yield* temporaryDirectory
  const stores = yield* Layer.build(Node.storesOffline({ directory }))
  const store = yield* Effect.provideContext(StateStore, stores)
  store.transact((transaction) => {
    for (const key of keys) transaction.put("kv", key, Buffer.alloc(200, `<${key}>`))
  })
  yield* store.flush
  const file = join(directory, "state/0/data.mdb")
  /** Zeroes one half of the page of the key 150. */
  const zero = (half: 0 | 1): void => {
    const page = Math.floor(readFileSync(file).indexOf("<k/150>") / lmdbPageBytes)
    const descriptor = openSync(file, "r+")
    const zeros = Buffer.alloc(lmdbPageBytes / 2)
    writeSync(descriptor, zeros, 0, zeros.length, (page + half / 2) * lmdbPageBytes)
    closeSync(descriptor)
  }
  return { file, store, zero }
})

it.live(
  "after a read fails at a damaged LMDB page, every reader can still read the undamaged rows",
  () =>
    Effect.gen(function* () {
      const { store, zero } = yield* setUp
      zero(0)
      const readers = [store.reader, (yield* store.snapshot).reader, (yield* store.snapshot).reader]
      for (const failing of readers) {
        for (const read of [
          () => failing.get("kv", keyOf(150)),
          () => failing.range("kv", { from: keyOf(150) })
        ]) {
          expect(read).toThrow(RecordCorrupted)
          for (const reader of readers) {
            expect(reader.get("kv", keyOf(0))).toBeDefined()
            expect(reader.range("kv", { from: keyOf(290) })).toHaveLength(10)
          }
          expect(store.sizeOf("kv").rowCount).toBe(300)
        }
      }
    })
)

it.live(
  "a snapshot reader that has hit a damaged LMDB page keeps failing instead of returning newer data",
  () =>
    Effect.gen(function* () {
      const { store, zero } = yield* setUp
      zero(0)
      const [failing, other] = [(yield* store.snapshot).reader, (yield* store.snapshot).reader]
      store.transact((transaction) => transaction.remove("kv", keyOf(0)))
      yield* store.flush
      expect(() => failing.get("kv", keyOf(150))).toThrow(RecordCorrupted)
      expect(() => failing.get("kv", keyOf(0))).toThrow(RecordCorrupted)
      expect(other.get("kv", keyOf(0))).toBeDefined()
      expect(store.reader.get("kv", keyOf(0))).toBeUndefined()
    })
)

it.live.each(["name", "root"] as const)(
  "reading an LMDB table throws RecordCorrupted, instead of returning no rows, if the table's %s field is damaged",
  (field) =>
    Effect.gen(function* () {
      const { file, store } = yield* setUp
      expect(store.reader.get("kv", keyOf(999))).toBeUndefined()
      inflictOnEntry(file, "kv", field)
      const view = yield* store.snapshot
      for (const reader of [store.reader, view.reader]) {
        expect(() => reader.get("kv", keyOf(0))).toThrow(RecordCorrupted)
        expect(() => reader.range("kv", {})).toThrow(RecordCorrupted)
        expect(reader.range("leases", {})).toEqual([])
      }
      expect(() => store.sizeOf()).toThrow(RecordCorrupted)
      expect(() => view.rowCountOf("kv")).toThrow(RecordCorrupted)
      expect(view.rowCountOf("leases")).toBe(0)
    })
)

it.live(
  "after a range read hits a damaged LMDB page, no get reports a stored key as absent, even without checksums",
  () =>
    Effect.gen(function* () {
      const { store, zero } = yield* setUp
      zero(1)
      const { reader } = yield* store.snapshot
      expect(() => reader.range("kv", {})).toThrow(RecordCorrupted)
      for (const key of keys) {
        const read = Effect.try(() => store.reader.get("kv", key))
        expect(yield* Effect.orElseSucceed(read, () => "refused")).toBeDefined()
      }
      expect(store.reader.get("kv", keyOf(999))).toBeUndefined()
    })
)

it.live.each([0, 1] as const)(
  "a descending range read fails instead of skipping a half-zeroed LMDB page (index of the half: %i)",
  (half) =>
    Effect.gen(function* () {
      const { store, zero } = yield* setUp
      zero(half)
      for (const reader of [store.reader, (yield* store.snapshot).reader]) {
        for (const until of [undefined, ...keys.slice(151)])
          expect(() => reader.range("kv", { from: keyOf(50), until, reverse: true })).toThrow(
            RecordCorrupted
          )
        expect(reader.range("kv", { from: keyOf(290), reverse: true })).toHaveLength(10)
        expect(reader.range("kv", { until: keyOf(10), reverse: true })).toHaveLength(10)
      }
    })
)
