/** Encoding schema values to bytes and back, and what is rejected in each direction. */
import { inspect } from "node:util"
import { describe, expect, it } from "@effect/vitest"
import * as Result from "effect/Result"
import * as Schema from "effect/Schema"
import * as SchemaGetter from "effect/SchemaGetter"
import { Malformed } from "../../../src/domain/bytes/Errors.ts"
import * as SchemaBytes from "../../../src/layers/program/SchemaBytes.ts"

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
