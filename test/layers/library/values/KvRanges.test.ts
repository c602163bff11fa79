/** `count` and `deleteRange` cover every page, and a mistake in the options deletes nothing. */
import { describe, expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Logger from "effect/Logger"
import { KeyValueStore } from "effect/persistence/KeyValueStore"
import * as Schema from "effect/Schema"
import { Kv, KvOperation, KvStore, KvValues, SealogKeyValueStore } from "../../../../src/index.ts"
import { LogLines } from "../../../support/LogLines.ts"
import { quietNode } from "../../../support/QuietNode.ts"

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

const viewOf = (prefix: string) => KvValues.make({ prefix, value: Schema.Int })

const ways = {
  Kv: (bounds: KvValues.DeleteRangeOptions) => Kv.deleteRange(bounds),
  "a view": (bounds: KvValues.DeleteRangeOptions) =>
    Effect.flatMap(viewOf(""), (view) => KvValues.deleteRange(view, bounds))
}

describe.each(Object.entries(ways))("deleteRange of %s", (_, deleteRange) => {
  it.effect.each([
    [{ until: undefined }, "`until` is undefined"],
    [{ until: undefined, all: true }, "`until` is undefined"],
    [{ from: undefined }, "`from` is undefined"],
    [{ prefix: undefined, until: "c" }, "`prefix` is undefined"],
    [{ prefix: undefined, all: true }, "`prefix` is undefined"],
    [{ until: "" }, "`until` is undefined or empty"],
    [{ until: "", all: true }, "`until`"],
    [{ from: "90" }, "`from` does not begin with `prefix`"],
    [{ from: "secret" }, "`from` does not begin with `prefix`"],
    [{ until: "90" }, "`until` does not begin with `prefix`"],
    [{ until: "a00" }, "`until` does not begin with `prefix`"],
    [{ until: "secret", all: true }, "`until` does not begin with `prefix`"]
  ] as const)("refuses a doubtful bound, and quotes no key: %o", ([bounds, problem]) =>
    Effect.gen(function* () {
      yield* fill
      const refusal = yield* Effect.flip(deleteRange({ prefix: "a/", ...bounds }))
      expect(refusal._tag).toBe("KeysNotNamed")
      expect(refusal.message).toContain(problem)
      expect(refusal.message + JSON.stringify(refusal)).not.toMatch(/a\/|90|secret/)
      expect(yield* Kv.count()).toBe(101)
    }).pipe(Effect.provide(quietNode()))
  )

  it.effect.each([
    [{ from: "a/90" }, 10],
    [{ from: "a/", until: "a/z" }, 100],
    [{ from: "a/90", until: "a0" }, 10],
    [{ all: true }, 100]
  ] as const)("accepts a bound within the prefix, or at its end: %j", ([bounds, deletedCount]) =>
    Effect.gen(function* () {
      yield* fill
      expect(yield* deleteRange({ prefix: "a/", ...bounds })).toMatchObject({ deletedCount })
    }).pipe(Effect.provide(quietNode()))
  )
})

it.effect("Kv.deleteRange accepts an empty prefix with `all`", () =>
  Effect.gen(function* () {
    yield* fill
    expect(yield* Kv.deleteRange({ prefix: "", all: true })).toMatchObject({ deletedCount: 101 })
  }).pipe(Effect.provide(quietNode()))
)

it.effect.each(["prefix", "from", "until"] as const)(
  "KvValues.deleteRange refuses a `%s` that repeats the view's prefix, and a read does not warn of it",
  (name) =>
    Effect.gen(function* () {
      const view = yield* viewOf("a/")
      yield* view.put("1", 1)
      const bounds = { [name]: "a/secret" }
      const { message } = yield* Effect.flip(KvValues.deleteRange(view, bounds))
      expect(message).toContain(`\`${name}\` repeats the view's prefix`)
      expect(message).not.toMatch(/a\/|secret/)
      const { all, logger } = new LogLines()
      const reads = [KvValues.count(view, bounds), KvValues.page(view, { ...bounds, limit: 1 })]
      yield* Effect.provide(Effect.all(reads), Logger.layer([logger]))
      expect([all, yield* KvValues.count(view)]).toEqual([[], 1])
    }).pipe(Effect.provide(quietNode()))
)

it.effect("a bound may begin like a view's prefix that ends in a letter or a digit", () =>
  Effect.gen(function* () {
    const view = yield* viewOf("2")
    for (const year of ["2025", "2026"]) yield* view.put(year, 0)
    expect(yield* KvValues.deleteRange(view, { until: "2026" })).toMatchObject({ deletedCount: 1 })
  }).pipe(Effect.provide(quietNode()))
)

it.effect("an undefined prefix of a view or of a KeyValueStore deletes nothing", () =>
  Effect.gen(function* () {
    yield* fill
    const prefix = undefined as never
    const clear = (
      layerPrefix: string,
      use: (store: KeyValueStore) => Effect.Effect<void, Error>
    ) => Effect.provide(KeyValueStore.use(use), SealogKeyValueStore.layer({ prefix: layerPrefix }))
    const calls: ReadonlyArray<Effect.Effect<unknown, unknown, KvStore>> = [
      Effect.flatMap(viewOf(prefix), (view) => KvValues.deleteRange(view, { all: true })),
      clear(prefix, (store) => store.clear),
      clear("a/", (store) => store.clearPrefix(prefix))
    ]
    for (const call of calls) expect((yield* Effect.exit(call))._tag).toBe("Failure")
    expect(yield* Kv.count()).toBe(101)
  }).pipe(Effect.provide(quietNode()))
)
