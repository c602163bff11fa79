/**
 * Values as bytes by their schema: its JSON codec, in UTF-8.
 *
 * So bytes that a program wrote by hand are read, if they were JSON; and what JSON lacks, as bytes, dates
 * and maps, has the form that `Schema.toCodecJson` gives it. Equal values whose keys were put in in the
 * same order have equal bytes, on every replica. What must never happen: bytes that their own schema does
 * not read, a text that is changed on its way, a byte of a value in an error. Proof:
 * `test/layers/program/SchemaBytes.test.ts`.
 */
import * as Result from "effect/Result"
import * as Schema from "effect/Schema"
import { Malformed } from "../../domain/bytes/Errors.ts"
import * as SchemaPath from "./SchemaPath.ts"
import * as Text from "./Text.ts"

/** A schema whose values can be kept: it needs no services, and reads what it writes. */
export type StorableSchema<A> = Schema.Codec<A, unknown>

export interface SchemaBytes<A> {
  /** Throws `SchemaError` of a value that the schema refuses. */
  readonly encode: (value: A) => Uint8Array
  /** For what comes from outside: refuses also a value whose bytes could not be read back. */
  readonly encodeChecked: (value: A) => Result.Result<Uint8Array, Schema.SchemaError>
  /** `key`: where the bytes are stored, for the error. */
  readonly decode: (bytes: Uint8Array, key?: string) => Result.Result<A, Malformed>
  /** For a state machine: throws {@link Malformed}. */
  readonly decodeOrThrow: (bytes: Uint8Array, key?: string) => A
}

/** `format` is what an error calls the bytes: "ledger request". */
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
        const place = key === undefined ? { path } : { key, path }
        return new Malformed({ format, reason: "unknownTag", offset: 0, ...place })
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
