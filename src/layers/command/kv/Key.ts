/**
 * Parses a key argument: text by default, or arbitrary bytes with `--key-base64`.
 *
 * Proof: `test/e2e/KvBytes.test.ts`.
 */
import * as Argument from "effect/cli/Argument"
import * as Data from "effect/Data"
import * as Effect from "effect/Effect"
import * as Option from "effect/Option"
import * as Schema from "effect/Schema"
import * as Flags from "../Flags.ts"

export class KeyNotBase64 extends Data.TaggedError("KeyNotBase64") {
  override get message() {
    return "the key is not valid base64, which --key-base64 requires; encode it with `base64`"
  }
}

export const key = Argument.String("KEY").pipe(
  Argument.withDescription("The key as text, or in base64 with --key-base64")
)

export const optionalKey = Argument.map(Argument.optional(key), Option.getOrUndefined)

export const isBase64 = Flags.toggle(
  "key-base64",
  "Read keys as base64; use this for keys that are not text"
)

export const decodeBase64 = Schema.decodeUnknownOption(Schema.Uint8ArrayFromBase64)

/** Decodes a key argument to bytes. */
export const bytesOf = (
  text: string,
  isInBase64: boolean
): Effect.Effect<Uint8Array, KeyNotBase64> =>
  isInBase64
    ? Effect.fromOption(decodeBase64(text), () => new KeyNotBase64())
    : Effect.succeed(new TextEncoder().encode(text))
