/**
 * The error that a layer fails with if one of its options cannot be parsed.
 *
 * Proof: `test/layers/node/open/Open.test.ts`.
 */
import * as Schema from "effect/Schema"
import * as ReadableError from "../../domain/ReadableError.ts"

/** An option of a layer cannot be parsed. The layer fails with this error before it opens anything. */
export class OptionInvalid extends ReadableError.WithSchema<OptionInvalid>()("OptionInvalid", {
  option: Schema.String,
  expected: Schema.String
}) {
  override get message() {
    return `the option ${this.option} must be ${this.expected}`
  }
}
