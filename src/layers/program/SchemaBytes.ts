/**
 * Encodes values as UTF-8 JSON, using the JSON codec of their schema.
 *
 * JSON that a program wrote by hand can therefore be decoded too. Types that JSON lacks, such as bytes, dates
 * and maps, take the form that `Schema.toCodecJson` defines. Equal values with the same key order have equal
 * bytes on every replica.
 *
 * Checked bytes can always be decoded by their schema, texts round-trip unchanged, and decoding errors never
 * contain any part of a value. Proof: `test/layers/program/SchemaBytes.test.ts`.
 */
import * as Result from "effect/Result"
import * as Schema from "effect/Schema"
import { Malformed } from "../../domain/bytes/Errors.ts"
import * as SchemaPath from "./SchemaPath.ts"
import * as Text from "./Text.ts"

/** A schema whose values can be stored. It requires no services, and can decode what it encodes. */
export type StorableSchema<A> = Schema.Codec<A, unknown>

export interface SchemaBytes<A> {
  /** Throws `SchemaError` if the schema rejects the value. */
  readonly encode: (value: A) => Uint8Array
  /** Also rejects a value whose bytes could not be decoded again. Use it for external input. */
  readonly encodeChecked: (value: A) => Result.Result<Uint8Array, Schema.SchemaError>
  /** `key` is the key that the bytes are stored under. It only appears in the error. */
  readonly decode: (bytes: Uint8Array, key?: string) => Result.Result<A, Malformed>
  /** Like `decode`, but throws {@link Malformed}. Use it in a state machine. */
  readonly decodeOrThrow: (bytes: Uint8Array, key?: string) => A
}

/** `format` names the bytes in errors, for example "ledger request". */
export function make<A>(schema: StorableSchema<A>, format: string): SchemaBytes<A> {
  const json = Schema.fromJsonString(Schema.toCodecJson(schema))
  const encodeText = Schema.encodeResult(json)
  const decodeText = Schema.decodeUnknownResult(json)

  const encode = (value: A) => Result.map(encodeText(value), (text) => Buffer.from(text))
  const decode = (bytes: Uint8Array, key?: string) =>
    Text.decode(bytes, format).pipe(
      Result.flatMap(decodeText),
      Result.mapError((error) => {
        const path = error instanceof Malformed ? "$" : SchemaPath.of(error.issue)
        const location = key === undefined ? { path } : { key, path }
        return new Malformed({ format, reason: "unknownTag", offset: 0, ...location })
      })
    )
  return {
    encode: (value) => Result.getOrThrowWith(encode(value), (error) => error),
    encodeChecked: (value) =>
      Result.flatMap(encodeText(value), (text) =>
        Result.map(decodeText(text), () => Buffer.from(text))
      ),
    decode,
    decodeOrThrow: (bytes, key) => Result.getOrThrowWith(decode(bytes, key), (error) => error)
  }
}
