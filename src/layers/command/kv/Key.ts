/**
 * How a key is given to a command: as text, or with `--key-base64` as any bytes.
 *
 * Proof: `test/e2e/KvBytes.test.ts`.
 */
import * as Argument from "effect/cli/Argument"
import * as Flag from "effect/cli/Flag"
import * as Data from "effect/Data"
import * as Effect from "effect/Effect"
import * as Option from "effect/Option"
import * as Schema from "effect/Schema"

/** What `--key-base64` says is not so. */
export class KeyNotBase64 extends Data.TaggedError("KeyNotBase64") {
  override get message() {
    return "the key is not base64, as --key-base64 says; give its bytes as `base64` prints them"
  }
}

export const key = Argument.String("KEY").pipe(
  Argument.withDescription("Text; with --key-base64 any bytes")
)

export const isBase64 = Flag.Boolean("key-base64").pipe(
  // A key may be `true`: the flag does not take the next word.
  Flag.withOptionalValue("true"),
  Flag.withDescription("Keys are given in base64: for those that are not text"),
  Flag.withDefault(false)
)

const decodeBase64 = Schema.decodeUnknownOption(Schema.Uint8ArrayFromBase64)

/** The bytes of a key as it was typed. */
export const bytesOf = (
  typed: string,
  isInBase64: boolean
): Effect.Effect<Uint8Array, KeyNotBase64> =>
  isInBase64
    ? Option.match(decodeBase64(typed), {
        onNone: () => Effect.fail(new KeyNotBase64()),
        onSome: Effect.succeed
      })
    : Effect.succeed(new TextEncoder().encode(typed))
