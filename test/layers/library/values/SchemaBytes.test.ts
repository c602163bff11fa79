/** Encoding schema values to bytes and back, and what is rejected in each direction. */
import { inspect } from "node:util"
import { describe, expect, it } from "@effect/vitest"
import * as Chunk from "effect/Chunk"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Option from "effect/Option"
import * as Redacted from "effect/Redacted"
import * as Result from "effect/Result"
import * as Schema from "effect/Schema"
import * as SchemaGetter from "effect/SchemaGetter"
import { Malformed } from "../../../../src/domain/base/bytes/Errors.ts"
import * as SchemaBytes from "../../../../src/layers/library/values/SchemaBytes.ts"

const Order = Schema.Struct({
  id: Schema.String,
  amount: Schema.Int,
  at: Schema.Date,
  proof: Schema.Uint8Array,
  note: Schema.optionalKey(Schema.String)
})
const orders = SchemaBytes.make(Order, "order")
const order = { amount: 5, id: "a", proof: new Uint8Array([1, 2]), at: new Date(0) }
const text = '{"id":"a","amount":5,"at":"1970-01-01T00:00:00.000Z","proof":"AQI="}'

describe("SchemaBytes", () => {
  it("encodes JSON fields in the schema's order, and decodes them in any order", () => {
    expect(Buffer.from(orders.encode(order)).toString()).toBe(text)
    const { amount, at, id, proof } = order
    expect(orders.encode({ proof, at, amount, id })).toEqual(orders.encode(order))
    expect(orders.decodeOrThrow(orders.encode(order))).toEqual(order)
    const handWritten = `{ "amount": 5, "proof": "AQI=",\n "id": "a", "at": "1970-01-01", "more": 1 }`
    expect(orders.decodeOrThrow(Buffer.from(handWritten))).toEqual(order)
  })

  it.prop(
    "decodes every encoded value unchanged",
    [Schema.Struct({ a: Schema.String, b: Schema.Number })],
    ([value]) => {
      const bytes = SchemaBytes.make(Schema.Struct({ a: Schema.String, b: Schema.Number }), "pair")
      const { a, b } = bytes.decodeOrThrow(bytes.encode(value))
      // JSON has no negative zero.
      expect([a, b + 0]).toEqual([value.a, value.b + 0])
    },
    { arbitrary: { seed: 1 } }
  )

  it("fails with Malformed when it decodes bytes that do not match the schema, and keeps those bytes out of the error", () => {
    const bad = [
      "",
      "secret",
      `${text} `.slice(0, -2),
      text.replace("5", '"secret"'),
      `\ufeff${text}`
    ].map((one) => Buffer.from(one))
    const notUtf8 = Buffer.from(text.replace('"a"', '"\u00ff"'), "latin1")
    for (const bytes of [...bad, notUtf8]) {
      const refused = Result.getOrThrow(Result.flip(orders.decode(bytes)))
      expect(refused).toBeInstanceOf(Malformed)
      expect(refused).toMatchObject({ format: "order" })
      expect(inspect(refused, { depth: 9 })).not.toContain("secret")
      expect(() => orders.decodeOrThrow(bytes)).toThrow(Malformed)
    }
  })

  it("names the store key and the JSON path in a decoding error, but masks the property names of a Schema.Record", () => {
    const line = Schema.NullOr(Schema.Struct({ amount: Schema.Int }))
    const carts = SchemaBytes.make(
      Schema.Struct({ lines: Schema.Record(Schema.String, Schema.Array(line)) }),
      "cart"
    )
    const read = (json: string) => () =>
      Result.getOrThrow(carts.decode(Buffer.from(json), "cart/1"))
    expect(read('{"lines":{"secret":[null,{"amount":0.5}]}}')).toThrow(
      'the value of "cart/1" does not match its schema at $.lines.*[1].amount;'
    )
    expect(read("{}")).toThrow("at $.lines;")
    expect(read("{")).toThrow("at $;")
  })

  it("refuses to encode a value that does not match its schema", () => {
    const wrong = { ...order, amount: 0.5 }
    expect(() => orders.encode(wrong)).toThrow(Schema.SchemaError)
    const refused = Result.getOrThrow(Result.flip(orders.encodeChecked(wrong)))
    expect(refused.message).toMatch(/amount/)
    expect(orders.encodeChecked(order)).toEqual(Result.succeed(orders.encode(order)))
  })

  it("refuses in `encodeChecked` a value that could not be decoded again", () => {
    const oneWay = Schema.String.check(Schema.isMaxLength(3)).pipe(
      Schema.decodeTo(Schema.String, {
        decode: SchemaGetter.transform((short: string) => short),
        encode: SchemaGetter.transform((long: string) => long.repeat(2))
      })
    )
    const narrow = Schema.String.pipe(
      Schema.decodeTo(Schema.String.check(Schema.isMinLength(4)), {
        decode: SchemaGetter.transform((stored: string) => stored.slice(0, 2)),
        encode: SchemaGetter.transform((given: string) => given)
      })
    )
    expect(Result.isFailure(SchemaBytes.make(oneWay, "one way").encodeChecked("ab"))).toBe(true)
    expect(SchemaBytes.make(narrow, "narrow").encode("abcd")).toBeInstanceOf(Uint8Array)
    expect(Result.isFailure(SchemaBytes.make(narrow, "narrow").encodeChecked("abcd"))).toBe(true)
  })
})

describe("encodeInput", () => {
  type Case = readonly [schema: SchemaBytes.StorableSchema<unknown>, value: unknown]
  const Open = Schema.Record(Schema.String, Schema.Any)
  const Named = Schema.Struct({ name: Schema.String })
  class Box extends Schema.Class<Box>("Box")({ content: Schema.Any }) {}
  class Declined extends Schema.TaggedError<Declined>()("Declined", { code: Schema.Int }) {}

  it.each([
    ["a promise", Promise.resolve({})],
    ["a generator", (function* () {})()],
    ["a generator", (async function* () {})()],
    ["an Effect", Effect.succeed({})],
    ["an Effect", Effect.map(Effect.sync(Object), Object)]
  ])("refuses %s wherever the schema would store it", (kind, work) => {
    const cases: ReadonlyArray<Case> = [
      [Schema.Any, work],
      [Open, work],
      [Schema.Struct({ name: Schema.optional(Schema.String) }), work],
      [Schema.Union([Named, Open]), work],
      [Open, { secret: [1, { deep: work }] }],
      [Schema.Struct({ id: Schema.Int, tags: Schema.Array(Open) }), { id: 1, tags: [work, work] }],
      [Schema.ReadonlyMap(Schema.String, Open), new Map([["secret", work]])],
      [Schema.ReadonlySet(Open), new Set([work])],
      [Schema.Option(Open), Option.some(work)],
      [Schema.Redacted(Open), Redacted.make(work)],
      [Schema.Chunk(Open), Chunk.make(work)],
      [Box, new Box({ content: work })]
    ]
    for (const [at, [schema, value]] of cases.entries()) {
      expect(SchemaBytes.make(schema, "test").encodeInput(value), `case ${at}`).toMatchObject({
        failure: { _tag: "SchemaError", message: expect.stringContaining(kind) }
      })
    }
  })

  it("encodes work that the schema describes or drops, and tagged errors", () => {
    const cases: ReadonlyArray<Case> = [
      [Schema.Exit(Schema.Int, Schema.String, Schema.Defect()), Exit.succeed(1)],
      [Declined, new Declined({ code: 1 })],
      [Open, new Declined({ code: 1 })],
      [Named, { name: "a", loading: Promise.resolve() }],
      [Schema.Array(Named), [Object.assign(Promise.resolve(), { name: "a" })]],
      [Open, JSON.parse('{"then":"later","next":{},"none":null}')]
    ]
    for (const [schema, value] of cases) {
      const { encode, encodeInput } = SchemaBytes.make(schema, "test")
      expect(encodeInput(value)).toEqual(Result.succeed(encode(value)))
    }
  })

  it("reads neither a shared table nor a getter that a class holds outside its schema", () => {
    const reads = []
    const watched = (name) => new Proxy({ cents: 1 }, { get: () => void reads.push(name) })
    const prices = new Map([[1, watched("table")]])
    class Line extends Schema.Class("Line")({ article: Schema.Int }) {
      prices = prices
      context = { prices }
      lazy = {
        get total() {
          reads.push("getter")
          return {}
        }
      }
    }
    const lines = SchemaBytes.make(Schema.Array(Line), "test")
    const bytes = lines.encodeInput([new Line({ article: 1 })])
    expect(bytes).toEqual(Result.succeed(Buffer.from('[{"article":1}]')))
    expect(reads).toEqual([])
  })
})
