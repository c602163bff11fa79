/** `count` and `deleteRange` cover every page, and a mistake in the options deletes nothing. */
import { expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Logger from "effect/Logger"
import * as Schema from "effect/Schema"
import { Kv, KvOperation, KvStore, KvValues } from "../../../src/index.ts"
import { LogLines } from "../../support/LogLines.ts"
import { quietNode } from "../../support/QuietNode.ts"

const keys = Array.from({ length: 100 }, (_, at) => `a/${at}`)
const fill = Kv.txn({ onSuccess: [...keys, "b"].map((key) => KvOperation.put(key, "v")) })

it.effect(
  "Kv.count and Kv.deleteRange cover all selected keys, even if that takes several range reads",
  () =>
    Effect.gen(function* () {
      yield* fill
      expect([yield* Kv.count(), yield* Kv.count({ prefix: "a/", from: "a/9" })]).toEqual([101, 11])
      expect(yield* Kv.deleteRange({ prefix: "a/" })).toEqual({ deletedCount: 100, revision: 5 })
      expect(yield* Kv.deleteRange({ prefix: "a/" })).toEqual({ deletedCount: 0, revision: 5 })
      expect(yield* Kv.deleteRange({ all: true, until: "b" })).toMatchObject({ deletedCount: 0 })
      expect(yield* Kv.deleteRange({ all: true })).toMatchObject({ deletedCount: 1 })
    }).pipe(
      Effect.updateService(KvStore, (store) => ({
        ...store,
        range: (options) => store.range({ ...options, limit: 30 })
      })),
      Effect.provide(quietNode())
    )
)

it.effect(
  "Kv.deleteRange fails and deletes nothing if its options are missing, empty or unknown",
  () =>
    Effect.gen(function* () {
      yield* fill
      const unnamed = [
        undefined,
        {},
        { prefix: "" },
        { prefix: undefined },
        { prefix: Buffer.of(), from: "a" },
        { from: "a", until: "" },
        { all: "false" }
      ]
      for (const options of unnamed)
        expect((yield* Effect.flip(Kv.deleteRange(options as never)))._tag).toBe("KeysNotNamed")
      const invalid = [
        "a/",
        { prefix: null, from: "a" },
        { prefix: "a/", limit: 1 },
        { prefix: "a/", dryRun: true },
        { from: "a", to: "a/5" },
        { all: true, key: "b" },
        { prefix: "a/", key: "a/1" },
        { all: true, prefx: "b" }
      ]
      for (const options of invalid) {
        const defect = yield* Effect.catchDefect(Kv.deleteRange(options as never), Effect.succeed)
        expect(defect, JSON.stringify(options)).toBeInstanceOf(TypeError)
      }
      expect(yield* Kv.count()).toBe(101)
    }).pipe(Effect.provide(quietNode()))
)

it.effect(
  "Kv.deleteRange ignores an `until` that is undefined, but refuses an `until` that is an empty string",
  () =>
    Effect.gen(function* () {
      yield* fill
      const refusal = yield* Effect.flip(Kv.deleteRange({ prefix: "a/", until: "" }))
      expect(refusal._tag).toBe("KeysNotNamed")
      const { deletedCount } = yield* Kv.deleteRange({ prefix: "a/", until: undefined })
      expect(deletedCount).toBe(100)
    }).pipe(Effect.provide(quietNode()))
)

it.effect.each([
  [{ from: "90" }, 100, ["from"]],
  [{ from: "a", until: "secret" }, 100, ["from", "until"]],
  [{ from: "a/90" }, 10, []],
  [{ from: "a/", until: "a/z" }, 100, []],
  [{ from: "secret" }, 0, []],
  [{ all: true }, 100, []],
  [{ from: "", all: true }, 100, ["from"]],
  [{ prefix: "", all: true }, 101, ["prefix"]],
  [{ until: undefined }, 100, ["until"]],
  [{ prefix: undefined, until: "c" }, 101, ["prefix"]]
] as const)(
  "Kv.deleteRange warns once, and only if a bound is unset or lies outside the prefix, and so excludes no key from the deletion: %j",
  ([bounds, deletedCount, names]) =>
    Effect.gen(function* () {
      yield* fill
      const { all, logger } = new LogLines()
      const call = Kv.deleteRange({ prefix: "a/", ...bounds })
      expect(yield* Effect.provide(call, Logger.layer([logger]))).toMatchObject({ deletedCount })
      yield* Effect.provide(call, Logger.layer([logger]))
      expect(all).toMatchObject(
        names.map((name) => ({ level: "Warn", message: expect.stringContaining(`\`${name}\``) }))
      )
      expect(JSON.stringify(all)).not.toMatch(/a\/|90|secret/)
    }).pipe(Effect.provide(quietNode()))
)

const filledView = Effect.andThen(fill, KvValues.make({ prefix: "a/", value: Schema.Int }))

it.effect(
  "KvValues.count and KvValues.deleteRange take `from` and `until` relative to the prefix, and include values that do not match the schema",
  () =>
    Effect.gen(function* () {
      const view = yield* filledView
      const selections = [undefined, { until: "" }, { from: "90" }, { prefix: "1", until: "12" }]
      expect(yield* Effect.forEach(selections, (bounds) => KvValues.count(view, bounds))).toEqual([
        100, 100, 10, 3
      ])
      expect(yield* KvValues.deleteRange(view, { from: "90" })).toEqual({
        deletedCount: 10,
        revision: 2
      })
      expect(yield* KvValues.deleteRange(view, { all: true })).toMatchObject({ deletedCount: 90 })
      expect(yield* Kv.count()).toBe(1)
    }).pipe(Effect.provide(quietNode()))
)

it.effect(
  "KvValues.deleteRange fails and deletes nothing if `from` or `until` is passed as undefined or null, or an option is unknown",
  () =>
    Effect.gen(function* () {
      const view = yield* filledView
      const unnamed = [
        undefined,
        {},
        { from: "1", until: undefined },
        { from: null, until: "5" },
        { all: true, prefix: "" }
      ]
      for (const options of unnamed)
        expect((yield* Effect.flip(KvValues.deleteRange(view, options as never)))._tag).toBe(
          "KeysNotNamed"
        )
      for (const options of ["1", { from: "1", olderThan: "5" }, { from: "1", to: undefined }]) {
        for (const call of [KvValues.count, KvValues.deleteRange]) {
          const result: Effect.Effect<unknown, unknown> = call(view, options as never)
          expect(yield* Effect.catchDefect(result, Effect.succeed)).toBeInstanceOf(TypeError)
        }
      }
      expect(yield* Kv.count()).toBe(101)
    }).pipe(Effect.provide(quietNode()))
)

const warningsOf = Effect.fnUntraced(function* <E, R>(call: Effect.Effect<unknown, E, R>) {
  const lines = new LogLines()
  yield* Effect.provide(call, Logger.layer([lines.logger]))
  return lines.warnings.map(({ message }) => message)
})
const viewOf = (prefix: string) => KvValues.make({ prefix, value: Schema.Int })

it.effect.each([
  ["prefix", 100],
  ["from", 100],
  ["until", 0]
] as const)(
  "KvValues.deleteRange warns every time that `%s` repeats the view's prefix, and obeys the bound",
  ([name, remainingCount]) =>
    Effect.gen(function* () {
      const view = yield* filledView
      const call = KvValues.deleteRange(view, { [name]: "a/secret" })
      const warnings = yield* warningsOf(Effect.andThen(call, call))
      expect(warnings).toEqual(Array(2).fill(expect.stringContaining(`\`${name}\``)))
      expect(warnings.join()).not.toMatch(/a\/|secret/)
      expect(yield* KvValues.count(view)).toBe(remainingCount)
    }).pipe(Effect.provide(quietNode()))
)

it.effect.each([
  ["from", "0"],
  ["until", "secret"]
] as const)(
  "KvValues.deleteRange warns every time that `%s` lies outside `prefix`",
  ([name, bound]) =>
    Effect.gen(function* () {
      const view = yield* filledView
      const prune = (prefix: string, bound: string) =>
        warningsOf(KvValues.deleteRange(view, { prefix, [name]: bound }))
      for (const prefix of ["1", "2"])
        expect(yield* prune(prefix, bound)).toEqual([expect.stringContaining(`\`${name}\``)])
      expect(yield* prune("3", "35")).toEqual([])
    }).pipe(Effect.provide(quietNode()))
)

it.effect.each(["page", "count"] as const)(
  "KvValues.%s warns once of a repeated prefix that ends in a separator, for at most 64 prefixes",
  (name) =>
    Effect.gen(function* () {
      const countWarnings = Effect.fnUntraced(function* (prefix: string, from = `${prefix}1`) {
        const view = yield* viewOf(prefix)
        const calls = {
          page: KvValues.page(view, { from, limit: 1 }),
          count: KvValues.count(view, { from })
        }
        return (yield* warningsOf<unknown, never>(calls[name])).length
      })
      expect(yield* countWarnings("a/", "1")).toBe(0)
      for (const prefix of ["a/", "a:", "a_", "é-"]) expect(yield* countWarnings(prefix)).toBe(1)
      for (const prefix of ["a/", "", "2", "café"]) expect(yield* countWarnings(prefix)).toBe(0)
      const counts = yield* Effect.forEach(keys, (key) => countWarnings(`${key}/`))
      expect(counts.filter(Boolean)).toHaveLength(60)
    }).pipe(Effect.provide(quietNode()))
)
