/**
 * Converts between text and UTF-8 without loss.
 *
 * Different strings must encode to different bytes. All lone surrogates would encode to the same three bytes,
 * so a string that contains one is rejected. Proof: `test/layers/library/values/KeyText.test.ts`.
 */
import * as Result from "effect/Result"
import * as Schema from "effect/Schema"
import * as SchemaIssue from "effect/SchemaIssue"
import { Malformed } from "../../../domain/base/bytes/Errors.ts"
import type { Argument } from "../../base/calls/ByteArguments.ts"
import { typeOf } from "../../base/calls/OptionArguments.ts"

/** The UTF-8 decoder. It keeps a leading byte order mark instead of removing it. */
const utf8 = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true })

/** The error for an argument that no schema of the program has judged. */
export const schemaErrorOf = (message: string): Schema.SchemaError =>
  new Schema.SchemaError(new SchemaIssue.InvalidValue({ message }))

/** Fails with `SchemaError` if the argument is not a string, or contains a lone surrogate. */
export function encode(
  text: string,
  what: Argument
): Result.Result<Uint8Array, Schema.SchemaError> {
  if (typeof text !== "string")
    return Result.fail(schemaErrorOf(`a ${what} must be a string, not ${typeOf(text)}`))
  return text.isWellFormed()
    ? Result.succeed(Buffer.from(text))
    : Result.fail(
        schemaErrorOf(`a ${what} must be text without lone surrogates, such as half an emoji`)
      )
}

/** Fails with `Malformed` on invalid UTF-8. `format` is the name that the error uses for these bytes. */
export const decode = (bytes: Uint8Array, format: string): Result.Result<string, Malformed> =>
  Result.mapError(
    Result.try(() => utf8.decode(bytes)),
    () => new Malformed({ format, reason: "outOfRange", offset: 0 })
  )

/** A key or a value. Text is encoded as UTF-8, and must not contain a lone surrogate. */
export type TextOrBytes = string | Uint8Array

/** Encodes a string as {@link encode} does. If the input is already bytes, it is returned unchanged. */
export const bytesOf = (
  input: TextOrBytes,
  what: Argument
): Result.Result<Uint8Array, Schema.SchemaError> =>
  typeof input === "string" ? encode(input, what) : Result.succeed(input)
