/** Keys as text: every accepted text encodes to unique bytes and decodes to itself. */
import * as Result from "effect/Result"
import * as Schema from "effect/Schema"
import { describe, expect, it } from "vitest"
import * as KeyText from "../../../../src/layers/library/values/KeyText.ts"

const encode = (key: string) => Result.getOrThrow(keys.encode(key))
const keys = KeyText.make("café/")

describe("KeyText", () => {
  it("prepends its prefix when it encodes a key, and strips the prefix when it decodes the key", () => {
    expect(Buffer.from(encode("ada")).toString()).toBe("café/ada")
    for (const key of ["", "ada", "\u{feff}x", "\u{1f511}", "\u0000", "café/"]) {
      expect(Result.getOrThrow(keys.decode(encode(key)))).toBe(key)
    }
  })

  it("refuses to encode a key with a lone UTF-16 surrogate, whose bytes would collide with other keys", () => {
    expect(Result.isFailure(keys.encode("\ud83d"))).toBe(true)
    expect(() => KeyText.make("\udd11")).toThrow(Schema.SchemaError)
  })

  it("refuses to decode a key that is not valid UTF-8", () => {
    const alien = keys.decode(Buffer.concat([keys.prefix, Buffer.of(0xff)]))
    expect(Result.getOrThrow(Result.flip(alien))).toMatchObject({ _tag: "Malformed" })
  })
})
