/**
 * Effect's key-value store on an encrypted node: its contract, the Effect modules built on it, and what a
 * stolen disk reveals.
 */
import { describe, expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Layer from "effect/Layer"
import * as KeyValueStore from "effect/persistence/KeyValueStore"
import * as Persistable from "effect/persistence/Persistable"
import * as PersistedCache from "effect/persistence/PersistedCache"
import * as Persistence from "effect/persistence/Persistence"
import * as References from "effect/References"
import * as Schema from "effect/Schema"
import * as TestClock from "effect/testing/TestClock"
import {
  Cutover,
  EncryptionAdmin,
  Failure,
  KvStore,
  MemoryDisk,
  NodeName,
  Sealog,
  SealogKeyValueStore
} from "../../../../src/index.ts"
import { found as canaries } from "../../../support/Canary.ts"
import { kek } from "../../../support/MemoryNode.ts"
import { text } from "../../../support/NodeCalls.ts"

const nodeOn = (disk: MemoryDisk) =>
  Sealog.layerKvMemory({ disk, nodeName: NodeName.make("n1"), beginSealed: false }).pipe(
    Layer.provide([kek(), Layer.succeed(References.MinimumLogLevel, "None")])
  )

/** Enables all encryption before the first value is written. */
const sealed = Layer.effectDiscard(
  Effect.gen(function* () {
    yield* (yield* EncryptionAdmin).enableStorageEnvelope
    yield* (yield* Cutover).enableRaftEnvelope
  })
)
const storeOn = (disk: MemoryDisk) =>
  SealogKeyValueStore.layer({ prefix: "cache/" }).pipe(
    Layer.provideMerge(sealed),
    Layer.provideMerge(nodeOn(disk))
  )

/** Returns all bytes on the disk, as a thief would have them. */
const stolen = (disk: MemoryDisk) =>
  Buffer.concat([
    ...disk.entries.values(),
    ...Object.values(disk.tables).flatMap((table) => table.range({}).map(({ value }) => value))
  ]).toString("latin1")

describe("SealogKeyValueStore", () => {
  it.effect("implements the operations of Effect's KeyValueStore", () =>
    Effect.gen(function* () {
      const store = yield* KeyValueStore.KeyValueStore
      const bytes = new Uint8Array([0, 255, 128])
      expect(yield* store.isEmpty).toBe(true)
      yield* store.set("a", "\u{feff}text \u{1f511}")
      yield* store.set("b", bytes)
      yield* store.set("", "no name")
      expect(yield* store.get("a")).toBe("\u{feff}text \u{1f511}")
      expect(yield* store.getUint8Array("b")).toEqual(Buffer.from(bytes))
      expect(yield* store.getUint8Array("a")).toEqual(Buffer.from("\u{feff}text \u{1f511}"))
      expect(yield* store.get("c")).toBeUndefined()
      expect([yield* store.has("b"), yield* store.has("c")]).toEqual([true, false])
      expect([yield* store.size, yield* store.keys]).toEqual([3, ["", "a", "b"]])
      expect(yield* store.modify("a", (value) => value.slice(1))).toBe("text \u{1f511}")
      expect(yield* store.modify("c", (value) => value)).toBeUndefined()
      expect(yield* store.modifyUint8Array("b", (value) => value.subarray(1))).toHaveLength(2)
      yield* store.remove("a")
      yield* store.remove("a")
      expect(yield* store.keys).toEqual(["", "b"])
    }).pipe(Effect.provide(storeOn(new MemoryDisk())))
  )

  it.effect(
    "deletes thousands of keys under its prefix with `clear`, and no key outside the prefix",
    () =>
      Effect.gen(function* () {
        const kv = yield* KvStore
        const store = yield* KeyValueStore.KeyValueStore
        const beside = ["cache", "cache.", "cache0", "z"].map(text)
        for (const key of beside) yield* kv.put(key, key)
        const many = Array.from(
          { length: 10_300 },
          (_, at) => `${at % 2 === 0 ? "even" : "odd"}/${at}`
        )
        yield* Effect.forEach(many, (key) => store.set(key, key), {
          concurrency: "unbounded",
          discard: true
        })
        expect(yield* store.size).toBe(10_300)
        expect([...(yield* store.keys)].sort()).toEqual([...many].sort())
        yield* store.clearPrefix("odd/")
        expect(yield* store.size).toBe(5_150)
        yield* store.clear
        expect([yield* store.size, yield* store.isEmpty]).toEqual([0, true])
        const remaining = yield* kv.range({ span: { _tag: "Prefix", prefix: text("") }, limit: 10 })
        expect(remaining.entries.map(({ key }) => Buffer.from(key))).toEqual(
          beside.map((one) => Buffer.from(one))
        )
      }).pipe(Effect.provide(storeOn(new MemoryDisk())))
  )

  it.effect("counts and clears nine values of the maximum size, and refuses a larger value", () =>
    Effect.gen(function* () {
      const store = yield* KeyValueStore.KeyValueStore
      const large = "x".repeat(1024 * 1024)
      for (let at = 0; at < 9; at++) yield* store.set(`${at}`, large)
      expect([yield* store.size, (yield* store.get("8"))?.length]).toEqual([9, large.length])
      const tooLarge = yield* Effect.flip(store.set("9", `${large}x`))
      expect(tooLarge).toMatchObject({ method: "set", cause: { _tag: "ValueTooLarge" } })
      yield* store.clear
      expect(yield* store.size).toBe(0)
    }).pipe(Effect.provide(storeOn(new MemoryDisk())))
  )

  it.effect("loses no change when callers modify one value concurrently", () => {
    const disk = new MemoryDisk()
    return Effect.gen(function* () {
      const store = yield* KeyValueStore.KeyValueStore
      yield* store.set("count", "0")
      const one = store.modify("count", (value) => `${Number(value) + 1}`)
      yield* Effect.all(
        Array.from({ length: 20 }, () => one),
        { concurrency: "unbounded" }
      )
      expect(yield* store.get("count")).toBe("20")
    }).pipe(Effect.provide(storeOn(disk)))
  })

  it.effect(
    "fails for invalid Unicode text or an oversized key, and keeps the key out of the error",
    () =>
      Effect.gen(function* () {
        const store = yield* KeyValueStore.KeyValueStore
        yield* store.set("bytes", new Uint8Array([255]))
        const refusals = [
          [store.get("bytes"), "Malformed"],
          [store.set("half", "\ud83d"), "SchemaError"],
          [store.get("\ud83d secret"), "SchemaError"],
          [store.set("secret".repeat(200), ""), "KeyTooLarge"]
        ] as const
        for (const [refused, tag] of refusals) {
          const error = yield* Effect.flip<unknown, KeyValueStore.KeyValueStoreError, never>(
            refused
          )
          expect(error).toMatchObject({ _tag: "KeyValueStoreError", cause: { _tag: tag } })
          expect(JSON.stringify(error)).not.toContain("secret")
        }
        expect(yield* store.keys).toEqual(["bytes"])
      }).pipe(Effect.provide(storeOn(new MemoryDisk())))
  )

  it.effect(
    "refuses an empty key if it has no prefix, and reports a write that hits a disk error as possibly applied",
    () => {
      const disk = new MemoryDisk()
      const bare = SealogKeyValueStore.layer({ prefix: "" }).pipe(Layer.provide(nodeOn(disk)))
      return Effect.gen(function* () {
        const store = yield* KeyValueStore.KeyValueStore
        const refused = yield* Effect.flip(store.set("", "x"))
        expect(refused.cause).toMatchObject({ _tag: "KeyEmpty" })
        expect(Failure.isRefused(refused.cause)).toBe(true)
        disk.nextLogFault = new Error("EIO")
        expect(Failure.isOpen((yield* Effect.flip(store.set("a", "x"))).cause)).toBe(true)
      }).pipe(Effect.provide(bare))
    }
  )
})

it.effect(
  "one SealogKeyValueStore layer that is provided with two different nodes builds two separate stores",
  () => {
    const cache = SealogKeyValueStore.layer({ prefix: "cache/" })
    const [one, other] = [new MemoryDisk(), new MemoryDisk()].map((disk) =>
      Layer.provide(cache, nodeOn(disk))
    )
    const set = Effect.flatMap(KeyValueStore.KeyValueStore, (store) => store.set("of", "one"))
    const size = Effect.flatMap(KeyValueStore.KeyValueStore, (store) => store.size)
    return Effect.gen(function* () {
      yield* set
      expect(yield* Effect.provide(size, other!), "nothing of the other node").toBe(0)
      expect(yield* size).toBe(1)
    }).pipe(Effect.provide(one!))
  }
)

const User = Schema.Struct({ name: Schema.String, since: Schema.Date })
const ada = { name: "Ada of the canary", since: new Date(0) }

class UserById extends Persistable.Class<{ readonly payload: { readonly id: string } }>()(
  "UserById",
  { primaryKey: ({ id }) => id, success: User, error: Schema.String }
) {}

describe("with SealogKeyValueStore on an encrypted node", () => {
  const expectSealed = (disk: MemoryDisk) => {
    expect(stolen(disk).length).toBeGreaterThan(500)
    expect(canaries(stolen(disk), { name: text(ada.name) })).toEqual([])
  }

  it.effect(
    "Effect's toSchemaStore reads a typed value back, and leaves no plaintext of it on disk",
    () => {
      const disk = new MemoryDisk()
      return Effect.gen(function* () {
        const users = KeyValueStore.toSchemaStore(yield* KeyValueStore.KeyValueStore, User)
        yield* users.set("ada", ada)
        expect(yield* users.get("ada")).toMatchObject({ value: ada })
        expectSealed(disk)
        // Control: without encryption, the search does find the same bytes.
        const plaintextDisk = new MemoryDisk()
        const put = Effect.flatMap(KvStore, (kv) => kv.put(text("ada"), text(ada.name)))
        yield* Effect.provide(put, nodeOn(plaintextDisk))
        expect(canaries(stolen(plaintextDisk), { name: text(ada.name) })).not.toEqual([])
      }).pipe(Effect.provide(storeOn(disk)))
    }
  )

  it.effect(
    "Effect's Persistence keeps a result across restarts until it expires, and leaves no plaintext of it on disk",
    () => {
      const disk = new MemoryDisk()
      const make = Effect.flatMap(Persistence.Persistence, (persistence) =>
        persistence.make({ storeId: "users", timeToLive: () => "1 minute" })
      )
      const key = new UserById({ id: "1" })
      const persisted = Persistence.layerKvs.pipe(Layer.provide(storeOn(disk)))
      const write = Effect.flatMap(make, (store) => store.set(key, Exit.succeed(ada)))
      const read = Effect.flatMap(make, (store) => store.get(key))
      return Effect.gen(function* () {
        yield* Effect.provide(write, persisted)
        disk.crash({ keptCommits: 0 })
        expect(yield* Effect.provide(read, persisted)).toEqual(Exit.succeed(ada))
        expectSealed(disk)
        yield* TestClock.adjust("1 minute")
        expect(yield* Effect.provide(read, persisted)).toBeUndefined()
      })
    }
  )

  it.effect(
    "Effect's PersistedCache does not repeat a lookup after a restart, and leaves no plaintext of the cached value on disk",
    () => {
      const disk = new MemoryDisk()
      let lookups = 0
      const lookup = (_key: UserById) =>
        Effect.sync(() => {
          lookups += 1
          return ada
        })
      const persisted = Persistence.layerKvs.pipe(Layer.provide(storeOn(disk)))
      const get = Effect.gen(function* () {
        const cache = yield* PersistedCache.make(lookup, {
          storeId: "users",
          timeToLive: () => "1 minute"
        })
        return yield* cache.get(new UserById({ id: "1" }))
      }).pipe(Effect.scoped)
      return Effect.gen(function* () {
        expect(yield* Effect.provide(get, persisted)).toEqual(ada)
        expect(yield* Effect.provide(get, persisted)).toEqual(ada)
        expect(lookups).toBe(1)
        expectSealed(disk)
      })
    }
  )
})
