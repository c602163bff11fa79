/**
 * Reads keys and values from hand-written JSON (SPEC §7). Each can be given as text (`key`, `value`) or as
 * base64 (`keyBase64`, `valueBase64`).
 *
 * Text that UTF-8 cannot encode is rejected, never altered. An error never repeats the input, which may be a
 * secret. Proof: `TxnDescription.test.ts`, `KeyValueLines.test.ts`.
 */
import { isUtf8 } from "node:buffer"
import * as Schema from "effect/Schema"
import * as SchemaIssue from "effect/SchemaIssue"
import { asBuffer } from "../../base/bytes/ByteReader.ts"

/**
 * A string that can be encoded as UTF-8. This schema rejects lone surrogates, which are valid in JSON but not
 * in UTF-8.
 */
export const Text = Schema.String.check(
  Schema.makeFilter(
    (text: string) =>
      text.isWellFormed() || "Expected well-formed Unicode text; use base64 for other bytes"
  )
)

export const Base64 = Schema.Uint8ArrayFromBase64

/**
 * The fields for a key, as text or as base64. Both fields are optional here, so a schema that uses them must
 * check that the key is given in some form.
 */
export const keyFields = { key: Schema.optionalKey(Text), keyBase64: Schema.optionalKey(Base64) }
export const valueFields = {
  value: Schema.optionalKey(Text),
  valueBase64: Schema.optionalKey(Base64)
}

/** Returns `bytes` if they are present, and otherwise the UTF-8 encoding of `text`. */
export const bytesOf = (text: string | undefined, bytes: Uint8Array | undefined): Uint8Array =>
  bytes ?? new TextEncoder().encode(text)

/** Returns the bytes as text, or `undefined` if they are not valid UTF-8. */
export const textOf = (bytes: Uint8Array): string | undefined =>
  isUtf8(bytes) ? asBuffer(bytes).toString() : undefined

const issuesOf = SchemaIssue.makeFormatterStandardSchemaV1()

/** Describes the first schema error: the path of the invalid field, and what that field should contain. */
export function problemOf(issue: SchemaIssue.Issue): {
  readonly steps: ReadonlyArray<string>
  readonly path: string
  readonly reason: string | undefined
} {
  const [first] = issuesOf(issue).issues
  const steps = (first?.path ?? []).map((step) => String(step))
  const path = steps.map((step) => (/^\d+$/.test(step) ? `[${step}]` : `.${step}`)).join("")
  const reason = first?.message.replace("Expected no excess property", "there is no such field")
  return { steps, path: path.replace(/^\./, "") || "top level", reason }
}
