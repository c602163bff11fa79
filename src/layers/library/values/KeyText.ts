/** Encodes a text key as a prefix followed by UTF-8. Proof: `test/layers/library/values/KeyText.test.ts`. */
import * as Result from "effect/Result"
import * as Schema from "effect/Schema"
import type { Malformed } from "../../../domain/base/bytes/Errors.ts"
import * as Limits from "../../../domain/Limits.ts"
import * as Text from "./Text.ts"

export interface KeyText {
  readonly prefix: Uint8Array
  /**
   * Fails with `SchemaError` if the key contains a lone surrogate. Without this check, two different strings
   * could encode to the same bytes.
   */
  readonly encode: (key: string) => Result.Result<Uint8Array, Schema.SchemaError>
  /** Returns the key without its prefix. Fails with `Malformed` if another program wrote a non-UTF-8 key. */
  readonly decode: (key: Uint8Array) => Result.Result<string, Malformed>
}

/** The schema of valid keys under this prefix: well-formed text that fits in the key size limit. */
export function schemaOf(prefix: string): Schema.Codec<string> {
  const bytesMax = Limits.keyBytesMax - Buffer.byteLength(prefix)
  const expected = `a key of ${prefix === "" ? 1 : 0} to ${bytesMax} bytes without lone surrogates`
  return Schema.String.check(
    Schema.makeFilter((key: string) => {
      const isEmpty = key === "" && prefix === ""
      const isKey = !isEmpty && key.isWellFormed() && Buffer.byteLength(key) <= bytesMax
      return isKey || expected
    })
  )
}

/** Throws `SchemaError` if the prefix contains a lone surrogate. */
export function make(prefix: string): KeyText {
  const prefixBytes = Result.getOrThrow(Text.encode(prefix, "prefix"))
  return {
    prefix: prefixBytes,
    encode: (key) =>
      Result.map(Text.encode(key, "key"), (bytes) => Buffer.concat([prefixBytes, bytes])),
    decode: (key) => Text.decode(key.subarray(prefixBytes.length), `key under ${prefix}`)
  }
}
