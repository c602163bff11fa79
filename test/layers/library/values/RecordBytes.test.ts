/** A view refuses a value that JSON would change, and stores every field that a member of its union knows. */
import { expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Redacted from "effect/Redacted"
import * as Schema from "effect/Schema"
import { Kv, KvValues } from "../../../../src/index.ts"
import { quietNode } from "../../../support/QuietNode.ts"

class Account {
  readonly name = "hidden"
}
const lossy: Readonly<Record<string, unknown>> = {
  Redacted: Redacted.make("hidden"),
  Map: new Map([["hidden", 1]]),
  Set: new Set(["hidden"]),
  Date: new Date(0),
  Account: new Account(),
  NaN: Number.NaN,
  Infinity: Number.POSITIVE_INFINITY,
  function: () => "hidden",
  symbol: Symbol("hidden"),
  Uint8Array: Uint8Array.of(1),
  Buffer: Buffer.from("hidden"),
  Error: new Error("hidden"),
  Object: { toJSON: () => "hidden" },
  undefined: [undefined]
}

it.effect("every write under Schema.Any refuses what JSON would change, and names its type", () =>
  Effect.gen(function* () {
    const view = yield* KvValues.make({ prefix: "a/", value: Schema.Struct({ any: Schema.Any }) })
    yield* view.put("old", { any: 1 })
    for (const [name, part] of Object.entries(lossy)) {
      for (const any of [{ part }, [[part]]]) {
        const writes: ReadonlyArray<Effect.Effect<unknown, Error>> = [
          view.put("new", { any }),
          view.operation.put("new", { any }),
          view.upsert("new", () => ({ any })),
          view.modify("old", () => ({ any }))
        ]
        for (const write of writes) {
          const refusal = `${yield* Effect.flip(write)}`
          expect(refusal).toMatch(new RegExp(`^SchemaError.* contain ${name} where`))
          expect(refusal).not.toContain("hidden")
        }
      }
    }
    expect([yield* Kv.count(), yield* view.get("old")]).toEqual([1, { any: 1 }])
  }).pipe(Effect.provide(quietNode()))
)

it.effect("Schema.Any stores JSON, also with undefined fields or without a prototype", () =>
  Effect.gen(function* () {
    const view = yield* KvValues.make({ prefix: "a/", value: Schema.Any })
    const bare = Object.assign(Object.create(null), { toJSON: "text" })
    yield* view.put("a", { absent: undefined, list: [null, 1.5, "", false], bare })
    expect(yield* view.get("a")).toEqual({ list: [null, 1.5, "", false], bare })
    bare.cycle = bare
    for (const value of [bare, 1n, undefined])
      expect((yield* Effect.flip(view.put("a", value)))._tag).toBe("SchemaError")
  }).pipe(Effect.provide(quietNode()))
)

const V1 = Schema.Struct({ name: Schema.String })
const V2 = Schema.Struct({ ...V1.fields, role: Schema.String })

it.effect("a union stores and reads the fields of a later member", () =>
  Effect.gen(function* () {
    const view = yield* KvValues.make({ prefix: "a/", value: Schema.Union([V1, V2]) })
    const admin = { name: "Ada", role: "admin" }
    yield* view.put("put", admin)
    yield* Kv.put("a/old", '{"name":"Ada"}')
    yield* Kv.put("a/newer", '{"name":"Ada","isBlocked":true}')
    for (const key of ["old", "newer"])
      expect(yield* view.modify(key, (user) => ({ ...user, role: "admin" }))).toEqual(admin)
    for (const key of ["put", "old", "newer"]) expect(yield* view.get(key)).toEqual(admin)
    yield* view.modify("newer", ({ name }) => ({ name }))
    expect(yield* Kv.getText("a/newer")).toBe('{"name":"Ada","isBlocked":true}')
  }).pipe(Effect.provide(quietNode()))
)

it.effect("modify and upsert return what a read returns", () =>
  Effect.gen(function* () {
    const view = yield* KvValues.make({ prefix: "a/", value: V1 })
    const change = () => ({ name: "Ada", undeclared: 1 })
    expect(yield* view.upsert("a", change)).toEqual({ name: "Ada" })
    expect(yield* view.modify("a", change)).toEqual({ name: "Ada" })
  }).pipe(Effect.provide(quietNode()))
)

it.effect("a union with Schema.Json still decodes a record that has an unknown field", () =>
  Effect.gen(function* () {
    const value = Schema.Union([Schema.Struct({ at: Schema.Date }), V1, Schema.Json])
    const view = yield* KvValues.make({ prefix: "a/", value })
    yield* Kv.put("a/a", '{"at":"1970-01-01T00:00:00.000Z","more":1}')
    expect(yield* view.get("a")).toEqual({ at: new Date(0) })
  }).pipe(Effect.provide(quietNode()))
)

it.effect("a union within a map or a secret stores the fields of a later member", () =>
  Effect.gen(function* () {
    const User = Schema.Union([V1, V2])
    const admin = { name: "Ada", role: "admin" }
    const maps = yield* KvValues.make({
      prefix: "",
      value: Schema.ReadonlyMap(Schema.String, User)
    })
    const secrets = yield* KvValues.make({ prefix: "", value: Schema.Redacted(User) })
    expect((yield* maps.upsert("map", () => new Map([["a", admin]]))).get("a")).toEqual(admin)
    expect(Redacted.value(yield* secrets.upsert("s", () => Redacted.make(admin)))).toEqual(admin)
  }).pipe(Effect.provide(quietNode()))
)

it.effect("a record of Schema.Any refuses a container that it would store as `{}`", () =>
  Effect.gen(function* () {
    const value = Schema.Struct({ bag: Schema.Record(Schema.String, Schema.Any) })
    const view = yield* KvValues.make({ prefix: "a/", value })
    for (const name of ["Redacted", "Map", "Set", "Date"]) {
      const refusal = yield* Effect.flip(view.put("a", { bag: lossy[name] as never }))
      expect(`${refusal}`).toContain(`contain ${name} where`)
    }
  }).pipe(Effect.provide(quietNode()))
)

it.effect("a class without fields is stored, and a stray field costs a union no other field", () =>
  Effect.gen(function* () {
    class Empty extends Schema.Class<Empty>("Empty")({}) {}
    const V1 = Schema.Struct({ mark: Empty })
    const V2 = Schema.Struct({ ...V1.fields, since: Schema.Date })
    const view = yield* KvValues.make({ prefix: "a/", value: Schema.Union([V1, V2]) })
    const record = { mark: new Empty({}), since: new Date(0) }
    yield* view.put("a", record)
    expect(yield* view.get("a")).toStrictEqual(record)

    const Old = Schema.Struct({ name: Schema.String })
    const New = Schema.Struct({ ...Old.fields, since: Schema.Date })
    const users = yield* KvValues.make({ prefix: "b/", value: Schema.Union([Old, New]) })
    yield* users.put("a", { name: "Ada", since: record.since, stray: 1 } as typeof New.Type)
    expect(yield* users.get("a")).toStrictEqual({ name: "Ada", since: record.since })
  }).pipe(Effect.provide(quietNode()))
)
