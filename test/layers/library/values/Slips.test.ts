/** A slip in a program without a type check destroys no record, and its error names the cause. */
import { expect, it } from "@effect/vitest"
import * as Cause from "effect/Cause"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Schema from "effect/Schema"
import {
  Kv,
  KvCompare,
  KvOperation,
  KvSpan,
  type KvStore,
  KvValues,
  Replica,
  SchemaMachine,
  SchemaValues
} from "../../../../src/index.ts"
import { quietNode } from "../../../support/QuietNode.ts"

type Call = Effect.Effect<unknown, unknown, KvStore>

const untyped = (value: unknown) => value as never
const errorOf = <R>(call: Effect.Effect<unknown, unknown, R>) =>
  Effect.map(Effect.flip(Effect.sandbox(call)), (cause) => {
    const { message, name } = Cause.squash(cause) as Error
    return `${name}: ${message}`
  })

const Open = Schema.Record(Schema.String, Schema.Any)
const schemas = { name: "test", request: Open, result: Open, query: Open, answer: Open }
const makeNames = KvValues.make({ prefix: "name/", value: Schema.String })

it.effect("every write of a view refuses a promise, and `modify` runs a returned Effect", () =>
  Effect.gen(function* () {
    const view = yield* KvValues.make({ prefix: "secret/", value: Open })
    yield* view.put("a", { pin: 1 })
    const later = async () => ({ pin: 2 })
    const calls: ReadonlyArray<Call> = [
      view.put("a", later()),
      view.modify("a", later),
      view.modify("a", () => Effect.sync(later)),
      view.upsert("b", later),
      Kv.txn({ onSuccess: [view.operation.put("a", later())] }),
      (yield* makeNames).upsert("a", untyped(later))
    ]
    for (const call of calls) expect(yield* errorOf(call)).toMatch(/^SchemaError.*a promise/)
    expect(yield* Kv.page({ limit: 1 })).toMatchObject({ revision: 1 })
    yield* view.modify("a", () => Effect.promise(later))
    expect(yield* view.get("a")).toEqual({ pin: 2 })
  }).pipe(Effect.provide(quietNode()))
)

it.effect("a state machine refuses a promise as a request or a query", () =>
  Effect.gen(function* () {
    const { propose, read } = yield* SchemaMachine.make(schemas).replica
    for (const call of [propose, read])
      expect(yield* errorOf(call(Promise.resolve()))).toMatch(/^SchemaError.*a promise/)
  }).pipe(Effect.provide(Layer.succeed(Replica, untyped({}))))
)

it.effect.each(["compares", "onSuccess", "onFailure"])(
  "Kv.txn says that a call in `%s` may have written, and runs no later item",
  (list) =>
    Effect.gen(function* () {
      const names = yield* makeNames
      for (const item of [names.put("a", "ada"), Promise.resolve()]) {
        const error = yield* errorOf(Kv.txn({ [list]: [item, names.put("b", "bob")] }))
        expect(error).toMatch(new RegExp(`^TypeError.*${list}\\[0].*may have written`))
        expect(error).not.toContain("nothing was changed")
      }
      expect([yield* names.get("a"), yield* names.get("b")]).toEqual(["ada", undefined])
    }).pipe(Effect.provide(quietNode()))
)

it.effect("the error for an invalid argument names that argument", () =>
  Effect.gen(function* () {
    const names = yield* makeNames
    const [half, number] = ["\ud83d", untyped(7)]
    const slips: ReadonlyArray<readonly [Call, RegExp]> = [
      [names.put(number, "ada"), /^SchemaError: a key must be a string, not number/],
      [names.get(half), /^SchemaError: a key/],
      [KvValues.deleteRange(names, { until: untyped(new Date()) }), /^SchemaError.*`until`.*Date/],
      [KvValues.page(names, { limit: 1, from: untyped(null) }), /^SchemaError.*`from`.*null/],
      [KvValues.count(names, { prefix: number }), /^SchemaError: a prefix/],
      [Kv.page({ limit: 1, after: number }), /^SchemaError: `after`/],
      [Kv.count({ until: number }), /^TypeError.*`until`/],
      [Kv.count({ from: half }), /^SchemaError.*`from`/],
      [Kv.put("a", half), /^SchemaError: a value/],
      [Effect.sync(() => KvOperation.put("a", half)), /^SchemaError: a value/],
      [Effect.sync(() => KvSpan.between("a", number)), /^TypeError.*`until`/],
      [KvValues.make(untyped({ value: Open })), /^SchemaError: a prefix/],
      [KvValues.make(untyped({ prefix: "a/", schema: Open })), /^TypeError: `value`/],
      [
        Effect.sync(() => SchemaValues.make({ prefix: "a/", value: number })),
        /^TypeError: `value`/
      ],
      [Effect.sync(() => SchemaMachine.make({ ...schemas, query: number })), /^TypeError: `query`/]
    ]
    for (const [call, pattern] of slips) expect(yield* errorOf(call)).toMatch(pattern)
  }).pipe(Effect.provide(quietNode()))
)

it.effect("the advice of KvCompare.unchanged compiles and holds", () =>
  Effect.gen(function* () {
    const [view, key] = [yield* makeNames, "a"]
    const error = yield* errorOf(Effect.sync(() => KvCompare.unchanged(untyped(undefined))))
    expect(error).toContain("KvCompare.missing(key) or view.compare.missing(key)")
    const absent = yield* Kv.txn({ compares: [KvCompare.missing(key), view.compare.missing(key)] })
    const found = yield* Kv.put(key, "ada")
    expect(error).toContain('KvCompare.revision(key, "equal", found.revision)')
    const present = yield* Kv.txn({ compares: [KvCompare.revision(key, "equal", found.revision)] })
    expect([absent.succeeded, present.succeeded]).toEqual([true, true])
  }).pipe(Effect.provide(quietNode()))
)

it.effect(
  "an old record's error points to the manual, and a union keeps a new field in either order",
  () =>
    Effect.gen(function* () {
      const V1 = Schema.Struct({ name: Schema.String })
      const V2 = Schema.Struct({ ...V1.fields, role: Schema.String })
      yield* Kv.put("ada", '{"name":"Ada"}')
      const strict = yield* KvValues.make({ prefix: "", value: V2 })
      expect(yield* errorOf(strict.get("ada"))).toContain("docs/embed/values.md#changing-a-schema")
      for (const members of [
        [V1, V2],
        [V2, V1]
      ]) {
        const view = yield* KvValues.make({ prefix: "", value: Schema.Union(members) })
        yield* view.put("ada", { name: "Ada" })
        yield* view.modify("ada", (user) => ({ ...user, role: "admin" }))
        expect((yield* Kv.getText("ada"))?.includes("admin")).toBe(true)
      }
    }).pipe(Effect.provide(quietNode()))
)

it.effect("a second copy of the module pages, counts and deletes the records of a view", () =>
  Effect.gen(function* () {
    const path = "../../../../src/layers/library/values/KvValues.ts?copy"
    const copy: typeof KvValues = yield* Effect.promise(() => import(path))
    expect(copy.page).not.toBe(KvValues.page)
    const names = yield* makeNames
    yield* names.put("a", "ada")
    expect(yield* copy.page(names, { limit: 1 })).toMatchObject({ entries: [{ value: "ada" }] })
    expect(yield* copy.count(names)).toBe(1)
    expect(yield* copy.deleteRange(names, { all: true })).toMatchObject({ deletedCount: 1 })
  }).pipe(Effect.provide(quietNode()))
)
