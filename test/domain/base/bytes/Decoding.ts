/**
 * The contract of every decoder in the domain. For any input, a decoder returns a `Result` and fails only
 * with its declared errors. It accepts exactly one encoding of each value.
 */
import { describe, expect, it } from "@effect/vitest"
import * as Arbitrary from "effect/Arbitrary"
import * as Result from "effect/Result"
import * as Schema from "effect/Schema"

export const hex = (digits: string): Buffer => Buffer.from(digits.replaceAll(/\s/g, ""), "hex")

/** A schema of integers, for property tests. */
export const int = (minimum: number, maximum: number) =>
  Schema.Int.check(Schema.isBetween({ minimum, maximum }))

const edits = Arbitrary.array(Arbitrary.all([int01(), byte()]), { minLength: 1, maxLength: 4 })

function int01() {
  return Arbitrary.map(Arbitrary.schema(int(0, 999)), (thousandths) => thousandths / 1000)
}

function byte() {
  return Arbitrary.schema(int(0, 255))
}

interface Decoder<A, E extends { readonly _tag: string }> {
  readonly decode: (bytes: Uint8Array) => Result.Result<A, E>
  /** One valid encoding for each variant of the format. */
  readonly valid: ReadonlyArray<Uint8Array>
  /** The tags of all errors that the decoder may return. */
  readonly failures: ReadonlyArray<E["_tag"]>
  /** Set this if every value has exactly one encoding. */
  readonly encode?: (value: A) => Uint8Array
  /** Set this if the format marks its own end, so that no truncated input is valid. */
  readonly isDelimited?: boolean
}

/** Declares the tests. `name` is the name of the format. */
export function describeTotalDecoder<A, E extends { readonly _tag: string }>(
  name: string,
  decoder: Decoder<A, E>
): void {
  const { decode, encode, failures, isDelimited, valid } = decoder

  const check = (bytes: Uint8Array) => {
    const before = Uint8Array.from(bytes)
    const result = decode(bytes)
    expect(bytesOf(bytes)).toEqual(before)
    if (Result.isFailure(result)) expect(failures).toContain(result.failure._tag)
    else if (encode !== undefined) expect(bytesOf(encode(result.success))).toEqual(before)
  }

  describe(`the decoder of the binary format '${name}'`, () => {
    it("accepts valid input", () => {
      for (const bytes of valid) {
        expect(Result.isSuccess(decode(bytes))).toBe(true)
        check(bytes)
      }
    })

    it("refuses every truncation that is not itself a valid encoding", () => {
      for (const bytes of valid) {
        for (let length = 0; length < bytes.length; length++) {
          const truncated = bytes.subarray(0, length)
          check(truncated)
          if (isDelimited === true) expect(Result.isFailure(decode(truncated))).toBe(true)
        }
      }
    })

    it("refuses a trailing byte, unless the result is itself a valid encoding", () => {
      for (const bytes of valid) {
        const longer = Uint8Array.from([...bytes, 0])
        check(longer)
        if (isDelimited === true) expect(Result.isFailure(decode(longer))).toBe(true)
      }
    })

    it("returns a value or a declared error, and never throws, if one byte of a valid input is changed", () => {
      for (const bytes of valid) {
        for (let at = 0; at < Math.min(bytes.length, 200); at++) {
          for (const value of [0x00, 0x01, 0x02, 0x7f, 0x80, 0xff]) {
            const changed = Uint8Array.from(bytes)
            changed[at] = value
            check(changed)
          }
        }
      }
    })

    it.prop(
      "returns a value or a declared error, and never throws, for random bytes",
      { bytes: Schema.Uint8Array },
      ({ bytes }) => check(bytes),
      {
        arbitrary: { runs: 300, seed: 1, size: 60 }
      }
    )

    it.prop(
      "returns a value or a declared error, and never throws, for random bytes after a valid beginning",
      { which: int01(), cut: int01(), tail: Schema.Uint8Array },
      ({ cut, tail, which }) => {
        const bytes = valid[Math.floor(which * valid.length)]!
        check(Uint8Array.from([...bytes.subarray(0, Math.floor(cut * bytes.length)), ...tail]))
      },
      { arbitrary: { runs: 300, seed: 2, size: 60 } }
    )

    it.prop(
      "returns a value or a declared error, and never throws, if up to four random bytes of a valid input are changed",
      { which: int01(), edits },
      ({ edits, which }) => {
        const bytes = Uint8Array.from(valid[Math.floor(which * valid.length)]!)
        for (const [where, value] of edits) bytes[Math.floor(where * bytes.length)] = value
        check(bytes)
      },
      { arbitrary: { runs: 500, seed: 3 } }
    )
  })
}

/** Yields every copy of `bytes` with one bit flipped, together with the position of that bit. */
export function* flippedBits(
  bytes: Uint8Array
): Generator<{ readonly at: number; readonly changed: Uint8Array }> {
  for (let bit = 0; bit < 8 * bytes.length; bit++) {
    const at = bit >> 3
    const changed = Uint8Array.from(bytes)
    changed[at]! ^= 1 << (bit & 7)
    yield { at, changed }
  }
}

/** Returns the failure of a result, and throws if the result is a success. */
export function failureOf<A, E>(result: Result.Result<A, E>): E {
  if (Result.isFailure(result)) return result.failure
  throw new Error("expected a failure")
}

/** Copies bytes into a plain `Uint8Array`, so that a comparison ignores their class. */
export const bytesOf = (bytes: Uint8Array): Uint8Array => Uint8Array.from(bytes)
