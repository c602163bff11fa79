/** A state machine's schema-typed values, in the store that the machine sees. */
import { describe, expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as References from "effect/References"
import * as Schema from "effect/Schema"
import * as SchemaGetter from "effect/SchemaGetter"
import {
  KekProviderNone,
  MemoryDisk,
  NodeName,
  Replica,
  SchemaMachine,
  SchemaValues,
  Sealog,
  type ValueStore
} from "../../../../src/index.ts"

const numbers = SchemaValues.make({ prefix: "n/", value: Schema.Int })
/** Prefixes that sort just before and just after `n/`. */
const around = ["n", "n.", "n0"].map((prefix) =>
  SchemaValues.make({ prefix, value: Schema.String })
)

const machine = SchemaMachine.make({
  name: "numbers",
  request: Schema.Struct({ put: Schema.Array(Schema.String), remove: Schema.Array(Schema.String) }),
  result: Schema.Array(Schema.Boolean),
  query: Schema.String,
  answer: Schema.Struct({
    all: Schema.Array(Schema.Tuple([Schema.String, Schema.Int])),
    one: Schema.UndefinedOr(Schema.Int)
  })
})
const layer = machine.layer({
  apply: ({ put, remove }, store) => {
    for (const values of around) values.put(store, "", "beside")
    for (const key of put) numbers.put(store, key, key.length)
    return remove.map((key) => numbers.remove(store, key))
  },
  read: (key, store) => ({ all: [...numbers.entries(store)], one: numbers.get(store, key) })
})
const node = () =>
  Sealog.layerMemory({ disk: new MemoryDisk(), nodeName: NodeName.make("n1") }).pipe(
    Layer.provide([layer, KekProviderNone.layer, Layer.succeed(References.MinimumLogLevel, "None")])
  )

describe("SchemaValues", () => {
  it.effect.each([0, 1, 99, 100, 101, 250])(
    "lists each of the %i values under its prefix once, and no value under a neighboring prefix",
    (count) =>
      Effect.gen(function* () {
        const { propose, read } = yield* machine.replica
        const keys = Array.from({ length: count }, (_, at) => `${at}`.padStart(3 + (at % 5), "0"))
        yield* propose({ put: keys, remove: [] })
        const { all } = yield* read("")
        expect(all).toEqual([...keys].sort().map((key) => [key, key.length]))
      }).pipe(Effect.provide(node()))
  )

  it.effect("reports whether a removed key existed", () =>
    Effect.gen(function* () {
      const { propose, read } = yield* machine.replica
      expect(yield* propose({ put: ["", "é"], remove: ["é", "é"] })).toEqual([true, false])
      expect(yield* read("é")).toEqual({ all: [["", 0]], one: undefined })
      expect((yield* read("")).one).toBe(0)
    }).pipe(Effect.provide(node()))
  )

  it.effect("halts the node if the machine writes an invalid key", () =>
    Effect.gen(function* () {
      const { propose } = yield* machine.replica
      expect(yield* Effect.flip(propose({ put: ["\ud83d"], remove: [] }))).toMatchObject({
        _tag: "NodeStopped"
      })
      expect(yield* Effect.flip(Effect.flatMap(Replica, ({ stopped }) => stopped))).toMatchObject({
        _tag: "ApplyFailed",
        reason: "machineThrew"
      })
    }).pipe(Effect.provide(node()))
  )

  it("refuses to store a value that its schema encodes but cannot decode again", () => {
    const narrow = Schema.String.pipe(
      Schema.decodeTo(Schema.String.check(Schema.isMinLength(4)), {
        decode: SchemaGetter.transform((stored: string) => stored.slice(0, 2)),
        encode: SchemaGetter.transform((given: string) => given)
      })
    )
    const stored: Array<Uint8Array> = []
    const store = { put: (key: Uint8Array) => stored.push(key) } as unknown as ValueStore
    SchemaValues.make({ prefix: "n/", value: Schema.String }).put(store, "a", "abcd")
    expect(stored).toEqual([Buffer.from("n/a")])
    const put = () => SchemaValues.make({ prefix: "n/", value: narrow }).put(store, "b", "abcd")
    expect(put).toThrow(Schema.SchemaError)
    expect(stored).toHaveLength(1)
  })

  it("names only the prefix, not the full key, in a decoding error, because the node logs that error", () => {
    const entry = { key: Buffer.from("n/secret"), value: Buffer.from('"many"') }
    const page = { entries: [entry], isComplete: true }
    const store = { get: () => entry, range: () => page } as unknown as ValueStore
    const view = SchemaValues.make({ prefix: "n/", value: Schema.Int })
    for (const read of [() => view.get(store, "secret"), () => [...view.entries(store)]]) {
      expect(read).toThrow(/^the value under n\/ does not match its schema at \$;/)
      expect(read).not.toThrow(expect.objectContaining({ key: "n/secret" }))
    }
  })

  it("has a `key` schema that rejects a key that is invalid Unicode, or is empty or too long together with the prefix", () => {
    const isKey = Schema.is(numbers.key)
    const isBareKey = Schema.is(SchemaValues.make({ prefix: "", value: Schema.Int }).key)
    expect(["", "a", "é".repeat(511)].map(isKey)).toEqual([true, true, true])
    expect(["\ud83d", "é".repeat(512), "x".repeat(1023)].map(isKey)).toEqual([false, false, false])
    expect(["", "a", "x".repeat(1024), "x".repeat(1025)].map(isBareKey)).toEqual([
      false,
      true,
      true,
      false
    ])
  })
})

it.effect(
  "SchemaValues can store and read a value under the longest key that its `key` schema accepts",
  () =>
    Effect.gen(function* () {
      const { propose, read } = yield* machine.replica
      const longest = "é".repeat(511)
      yield* propose({ put: [longest], remove: [] })
      expect((yield* read(longest)).one).toBe(511)
    }).pipe(Effect.provide(node()))
)
