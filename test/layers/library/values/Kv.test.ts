/** The key-value store with text, its constructors, and the reads that are Effects. */
import { describe, expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Random from "effect/Random"
import * as Schema from "effect/Schema"
import * as Stream from "effect/Stream"
import {
  ClusterAdmin,
  EncryptionAdmin,
  Kv,
  KvCompare,
  KvOperation,
  KvSpan,
  KvStore,
  Leadership,
  LeaseId,
  NodeStatus,
  SessionId
} from "../../../../src/index.ts"
import { quietNode } from "../../../support/QuietNode.ts"

const tagOf = <A, E extends { readonly _tag: string }, R>(effect: Effect.Effect<A, E, R>) =>
  Effect.map(Effect.flip(effect), ({ _tag }) => _tag)

describe("Kv", () => {
  it.effect(
    "returns stored text unchanged, including an empty string, emoji, a byte order mark and NUL",
    () =>
      Effect.gen(function* () {
        for (const text of ["", "grüß 🙂", "\ufeffmark", "a\0b"]) {
          const { revision } = yield* Kv.put(`key${text}`, text)
          expect(yield* Kv.getText(`key${text}`)).toBe(text)
          expect(yield* Kv.find(`key${text}`)).toMatchObject({ value: text, revision })
        }
        expect(yield* Kv.delete("key")).toMatchObject({ deleted: true })
        expect([yield* Kv.getText("key"), yield* Kv.get("key")]).toEqual([undefined, undefined])
      }).pipe(Effect.provide(quietNode()))
  )

  it.effect(
    "refuses to write a lone UTF-16 surrogate, and fails with Malformed when it reads invalid UTF-8 as text",
    () =>
      Effect.gen(function* () {
        expect(yield* tagOf(Kv.put("\ud800", "a"))).toBe("SchemaError")
        expect(yield* tagOf(Kv.put("a", "\ud800"))).toBe("SchemaError")
        expect(() => KvOperation.put("\ud800", "a")).toThrow(/lone surrogates/)
        expect(yield* Kv.put("bytes", Uint8Array.of(0xff))).toEqual({ revision: 1 })
        expect([...(yield* Kv.get("bytes"))!]).toEqual([0xff])
        expect(yield* tagOf(Kv.getText("bytes"))).toBe("Malformed")
        expect(yield* tagOf(Stream.runDrain(Kv.entries()))).toBe("Malformed")
      }).pipe(Effect.provide(quietNode()))
  )

  it.effect("lists only the keys that match the requested prefix or key range", () =>
    Effect.gen(function* () {
      for (const key of ["a", "b/1", "b/10", "b0"]) yield* Kv.put(key, `of ${key}`)
      expect(yield* Stream.runCollect(Kv.entries("b/"))).toEqual([
        ["b/1", "of b/1"],
        ["b/10", "of b/10"]
      ])
      const store = yield* KvStore
      const keysIn = (span: KvSpan) =>
        Effect.map(store.range({ span, limit: 10 }), ({ entries }) =>
          entries.map(({ key }) => Buffer.from(key)).join(" ")
        )
      expect(yield* keysIn(KvSpan.all)).toBe("a b/1 b/10 b0")
      expect(yield* keysIn(KvSpan.prefix("b/"))).toBe("b/1 b/10")
      expect(yield* keysIn(KvSpan.key("b/1"))).toBe("b/1")
      expect(yield* keysIn(KvSpan.between("a", "b/10"))).toBe("a b/1")
      expect(yield* keysIn(KvSpan.between("b/10"))).toBe("b/10 b0")
    }).pipe(Effect.provide(quietNode()))
  )

  it.effect(
    "runs a transaction's `onSuccess` operations if its comparisons hold, and its `onFailure` operations otherwise",
    () =>
      Effect.gen(function* () {
        const holds = (compare: KvCompare) =>
          Effect.map(Kv.txn({ compares: [compare] }), ({ succeeded }) => succeeded)
        yield* Kv.put("a", "1")
        const found = (yield* Kv.find("a"))!
        const compares = [
          KvCompare.unchanged(found),
          KvCompare.exists("a"),
          KvCompare.missing("b"),
          KvCompare.value("a", "equal", "1")
        ]
        expect(yield* Effect.forEach(compares, holds)).toEqual([true, true, true, true])
        const move = Kv.txn({
          compares,
          onSuccess: [KvOperation.delete("a"), KvOperation.put("b", "2")],
          onFailure: [KvOperation.get("b")]
        })
        expect((yield* move).succeeded).toBe(true)
        expect(yield* Effect.forEach(compares, holds)).toEqual([false, false, false, false])
        expect(yield* move).toMatchObject({ succeeded: false, results: [{ _tag: "Found" }] })
        yield* Kv.put("a", "1")
        expect(yield* holds(KvCompare.unchanged(found)), "the same value, written again").toBe(
          false
        )
      }).pipe(Effect.provide(quietNode()))
  )
})

it.effect(
  "NodeStatus.status, Leadership.leader and ClusterAdmin.members are Effects that return the node's current state",
  () =>
    Effect.gen(function* () {
      yield* Kv.put("a", "1")
      const before = yield* NodeStatus.status
      yield* Kv.put("a", "2")
      expect((yield* NodeStatus.status).appliedIndex).toBeGreaterThan(before.appliedIndex)
      expect(yield* Leadership.leader).toMatchObject({ nodeName: "n1", isHere: true })
      expect(yield* ClusterAdmin.members).toMatchObject([{ nodeName: "n1", isLeader: true }])
      expect(yield* EncryptionAdmin.status).toMatchObject({ phase: 0 })
    }).pipe(Effect.provide(quietNode()))
)

it.effect(
  "LeaseId.random and SessionId.random return valid ids that do not repeat, even if Effect's Random has a fixed seed",
  () =>
    Effect.gen(function* () {
      const draw = Random.withSeed(Effect.all([LeaseId.random, SessionId.random]), 1)
      const ids = [...(yield* draw), ...(yield* draw)]
      expect(new Set(ids).size).toBe(4)
      expect(ids.every((id) => Schema.is(LeaseId)(id) && Schema.is(SessionId)(id))).toBe(true)
    })
)
