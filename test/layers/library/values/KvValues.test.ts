/** Schema-typed values in the key-value store, including invalid values that other programs have written. */
import { describe, expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Schema from "effect/Schema"
import * as Stream from "effect/Stream"
import { KvStore, KvValues, SessionId } from "../../../../src/index.ts"
import { text } from "../../../support/NodeCalls.ts"
import { quietNode } from "../../../support/QuietNode.ts"

const User = Schema.Struct({ name: Schema.String, age: Schema.Int })
const users = KvValues.make({ prefix: "user/", value: User })
const ada = { name: "Ada", age: 36 }

describe("KvValues", () => {
  it.effect("stores a typed value as JSON under its prefix, and can get, list and delete it", () =>
    Effect.gen(function* () {
      const store = yield* users
      expect(yield* store.put("ada", ada)).toEqual({ revision: 1 })
      expect(yield* store.get("ada")).toEqual(ada)
      expect(yield* store.get("ada", { stale: true })).toEqual(ada)
      expect(yield* store.get("carl")).toBeUndefined()
      const raw = yield* (yield* KvStore).get(text("user/ada"))
      expect(Buffer.from(raw!.value).toString()).toBe('{"name":"Ada","age":36}')
      expect(yield* Stream.runCollect(store.list)).toEqual([["ada", ada]])
      expect(yield* store.delete("ada")).toEqual({ revision: 2, deleted: true })
      expect(yield* Stream.runCollect(store.list)).toEqual([])
    }).pipe(Effect.provide(quietNode()))
  )

  it.effect("lists each value once and in key order, even if that takes several range reads", () =>
    Effect.gen(function* () {
      const store = yield* users
      const kv = yield* KvStore
      for (const beside of ["user", "user.", "user0"]) yield* kv.put(text(beside), text("beside"))
      const keys = Array.from({ length: 2_001 }, (_, at) => `${at}`.padStart(4, "0"))
      yield* Effect.forEach(keys, (key) => store.put(key, ada), {
        concurrency: "unbounded",
        discard: true
      })
      const listed = yield* Stream.runCollect(store.list)
      expect(listed.map(([key]) => key)).toEqual(keys)
    }).pipe(Effect.provide(quietNode()))
  )

  it.effect("accepts a key in `put` exactly if the key matches `keySchema`", () =>
    Effect.gen(function* () {
      const store = yield* users
      for (const key of ["", "ada", "\ud800", "é".repeat(509), "é".repeat(510)]) {
        const isAccepted = yield* Effect.isSuccess(store.put(key, ada))
        expect(Schema.is(KvValues.keySchema("user/"))(key)).toBe(isAccepted)
      }
    }).pipe(Effect.provide(quietNode()))
  )

  it.effect("applies a put once if it is repeated with the same session and sequence", () =>
    Effect.gen(function* () {
      const store = yield* users
      const sessionId = SessionId.make("cd".repeat(16))
      yield* (yield* KvStore).openSession(sessionId)
      const write = store.put("ada", ada, { session: { sessionId, sequence: 1 } })
      expect([yield* write, yield* write]).toEqual([{ revision: 1 }, { revision: 1 }])
    }).pipe(Effect.provide(quietNode()))
  )

  it.effect("refuses values that do not match its schema, on writes and on reads", () =>
    Effect.gen(function* () {
      const store = yield* users
      const kv = yield* KvStore
      const halfAge = yield* Effect.flip(store.put("ada", { ...ada, age: 0.5 }))
      expect(halfAge).toMatchObject({ _tag: "SchemaError" })
      expect(yield* Effect.flip(store.get("\ud83d"))).toMatchObject({ _tag: "SchemaError" })
      expect(yield* Stream.runCollect(store.list), "nothing was written").toEqual([])
      yield* kv.put(text("user/ada"), text("Ada, 36"))
      const alien = { _tag: "Malformed", format: "value under user/", key: "user/ada", path: "$" }
      expect(yield* Effect.flip(store.get("ada"))).toMatchObject(alien)
      expect(yield* Effect.flip(Stream.runCollect(store.list))).toMatchObject(alien)
    }).pipe(Effect.provide(quietNode()))
  )
})
