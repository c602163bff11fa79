/** `Kv.count` and `Kv.deleteRange` cover every page, and a mistake in the options deletes nothing. */
import { expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import { Kv, KvOperation, KvStore } from "../../../src/index.ts"
import { quietNode } from "../../support/QuietNode.ts"

const keys = Array.from({ length: 100 }, (_, at) => `a/${at}`)
const fill = Kv.txn({ onSuccess: [...keys, "b"].map((key) => KvOperation.put(key, "v")) })

it.effect("count and deleteRange follow the continuation through all pages", () =>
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

it.effect("deleteRange deletes nothing without a clear selection", () =>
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

it.effect("deleteRange treats an undefined bound as absent, and refuses an empty one", () =>
  Effect.gen(function* () {
    yield* fill
    const refusal = yield* Effect.flip(Kv.deleteRange({ prefix: "a/", until: "" }))
    expect(refusal._tag).toBe("KeysNotNamed")
    const { deletedCount } = yield* Kv.deleteRange({ prefix: "a/", until: undefined })
    expect(deletedCount).toBe(100)
  }).pipe(Effect.provide(quietNode()))
)
