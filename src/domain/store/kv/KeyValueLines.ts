/**
 * Reads user-supplied keys and values as JSON lines: one object per line, in any order (SPEC §2).
 *
 * Shape: `{"key":text,"value":text}`. The fields `keyBase64` and `valueBase64` hold arbitrary bytes. A line
 * can have both the text and the base64 form if they agree. Revision fields are ignored, so the output of
 * `kv range --json` is valid input. `expiresAt` is kept, and a key with a `lease` is skipped. Any other
 * field is left out, unless it looks like a lifetime, a key or a value.
 *
 * A value that is a number, a boolean, an object or a list is stored as its JSON text, exactly as written.
 * `null` is rejected, because it could mean the text "null", an empty value or a missing key.
 *
 * An error includes the line number, but never the line's content.
 * Proof: `KeyValueLines.test.ts`.
 */
import * as Predicate from "effect/Predicate"
import * as Result from "effect/Result"
import * as Schema from "effect/Schema"
import type { TextUnreadable } from "../../base/bytes/Errors.ts"
import { type Line, SavedTextReader } from "../../base/bytes/TextLines.ts"
import { LeaseId } from "../../Ids.ts"
import * as Limits from "../../Limits.ts"
import * as Command from "./Command.ts"
import { KeyValueLineInvalid } from "./Errors.ts"
import * as ExportFormat from "./ExportFormat.ts"
import * as ForeignFormats from "./ForeignFormats.ts"
import * as JsonBytes from "./JsonBytes.ts"
import * as JsonSource from "./JsonSource.ts"
import { RepeatedKeys } from "./RepeatedKeys.ts"
import * as SkippedFields from "./SkippedFields.ts"

/**
 * The size limit of a line. It leaves room for the worst case: the largest value given twice, once in base64
 * and once as text with every byte escaped (`\u0000`).
 */
export const lineBytesMax = 8 * Limits.mebibyte

const isSame = (text: string | undefined, bytes: Uint8Array | undefined): boolean =>
  text === undefined || bytes === undefined || Buffer.from(text).equals(bytes)

const LineSchema = Schema.Struct({
  ...JsonBytes.keyFields,
  ...JsonBytes.valueFields,
  expiresAt: Schema.optionalKey(ExportFormat.ExpiresAt),
  lease: Schema.optionalKey(LeaseId),
  revision: Schema.optionalKey(Schema.Unknown),
  createRevision: Schema.optionalKey(Schema.Unknown)
}).check(
  Schema.makeFilter(({ key, keyBase64, value, valueBase64 }) => {
    if (key === undefined && keyBase64 === undefined) return "Expected key or keyBase64"
    if (value === undefined && valueBase64 === undefined) return "Expected value or valueBase64"
    const formsAgree = isSame(key, keyBase64) && isSame(value, valueBase64)
    return (
      formsAgree ||
      "Expected key to match keyBase64, and value to match valueBase64; keep only one field of each pair"
    )
  })
)

const decodeJson = Schema.decodeUnknownResult(Schema.fromJsonString(Schema.Unknown))
const decode = Schema.decodeUnknownResult(LineSchema)

type Refusal = KeyValueLineInvalid | TextUnreadable
type Entries = Result.Result<ReadonlyArray<ExportFormat.ExportedEntry>, Refusal>

/**
 * A mutable reader for one input of JSON lines, which may arrive in pieces of any size. Do not use the reader
 * after a failure.
 */
export class KeyValueReader {
  private readonly lines = new SavedTextReader({ lineBytesMax })
  private readonly keys = new RepeatedKeys()
  private skippedCount = 0
  readonly skippedFields = new Set<string>()

  warning(): string | undefined {
    return SkippedFields.warningOf("fields", this.skippedFields)
  }

  leasedCount(): number {
    return this.skippedCount
  }

  /** Reads the next piece of input, and returns the entries of all lines that are now complete. */
  push(piece: Uint8Array): Entries {
    this.lines.feed(piece)
    return this.readLines()
  }

  /** Call this after the last piece. Returns the entry of the last line, if that line has no line ending. */
  end(): Entries {
    this.lines.end()
    return this.readLines()
  }

  private readLines(): Entries {
    const entries: Array<ExportFormat.ExportedEntry> = []
    for (;;) {
      const line = this.lines.next()
      if (Result.isFailure(line)) return Result.fail(line.failure)
      if (line.success === undefined) return Result.succeed(entries)
      if (line.success.text.trim() === "") continue
      const entry = entryOf(line.success, this.skippedFields)
      if (Result.isFailure(entry)) return Result.fail(entry.failure)
      if (entry.success.isLeased) {
        this.skippedCount += 1
        continue
      }
      const { number } = line.success
      const isNew = this.keys.add(entry.success, number)
      if (Result.isFailure(isNew))
        return Result.fail(
          new KeyValueLineInvalid({ line: number, path: "key", reason: isNew.failure })
        )
      if (isNew.success) entries.push(entry.success)
    }
  }
}

/** Fields that reveal another tool's output. If the user removed them, base64 would be stored as text. */
const toolFields = [
  ["kvs", "etcd"],
  ["mod_revision", "etcd"],
  ["flags", "consul"]
] as const

const adviceFor = (tool: keyof typeof ForeignFormats.commands): string =>
  `import the output of \`${ForeignFormats.commands[tool]}\` unchanged, with --format ${tool}`

/**
 * Returns a hint about why a line is not valid JSON. The parser's own message is not used, because it would
 * quote the line, which might hold a secret.
 */
function hintOf(text: string): string {
  const line = text.trim()
  if (/}\r[^\n]/.test(line))
    return "lines end in CR alone; save the file with LF or CR LF line endings"
  if (line === "{") return "write each object on one line"
  if (/^(export )?\w+=/.test(line)) return "for a .env file, pass --format env"
  if (!line.startsWith("{")) return "remove comments and any other text that is not an object"
  if (line.endsWith(",")) return "remove the comma at the end of the line"
  return "look for a missing quote or bracket, an extra comma, NaN or Infinity"
}

/** Whether the line has two keys or two values, of which `JSON.parse` keeps only the last. */
function hasTwoPairs(text: string): boolean {
  if (!/"(key|value)(Base64)?".*"\1\2"/s.test(text)) return false
  const names = [...JsonSource.fieldsOf(text)].map(([name]) => name).filter(isKnown)
  return new Set(names).size < names.length
}

const isKnown = (name: string): boolean => Object.hasOwn(LineSchema.fields, name)

function entryOf(
  { number, text }: Line,
  skippedFields: Set<string>
): Result.Result<
  ExportFormat.ExportedEntry & { readonly isLeased?: boolean },
  KeyValueLineInvalid
> {
  const refuse = (path: string, reason: string) =>
    Result.fail(new KeyValueLineInvalid({ line: number, path, reason }))
  const content = decodeJson(text)
  if (text.trimStart().startsWith("[")) {
    return refuse(
      "syntax",
      `expected one object per line, not a list; ${adviceFor("consul")}. Convert any other list with \`jq -c '.[]'\``
    )
  }
  if (Result.isFailure(content)) return refuse("syntax", `not JSON (${hintOf(text)})`)
  if (ExportFormat.isHeader(content.success)) {
    return refuse(
      "top level",
      "this line is the header that `kv export` writes. Import the file with --format export"
    )
  }
  const tool = toolFields.find(([field]) => Predicate.hasProperty(content.success, field))
  if (tool !== undefined) return refuse(tool[0], `unexpected field; ${adviceFor(tool[1])}`)
  const given = Predicate.hasProperty(content.success, "value") ? content.success : undefined
  if (given?.value === null) {
    return refuse(
      "value",
      'null is ambiguous. Write "" for an empty value or "null" for the text null, or remove the line'
    )
  }
  const fields = decode(
    given === undefined || typeof given.value === "string"
      ? content.success
      : { ...given, value: JsonSource.ofField(text, "value") }
  )
  if (Result.isFailure(fields)) {
    const { path, reason } = JsonBytes.problemOf(fields.failure.issue)
    return refuse(path, reason ?? "not a key and a value")
  }
  if (hasTwoPairs(text)) return refuse("top level", "a field occurs twice; write one pair per line")
  const object = content.success as Record<string, unknown>
  for (const name in object) {
    if (isKnown(name)) continue
    SkippedFields.add(skippedFields, name)
    const field = object[name]
    if (field === null || field === "") continue
    const part = SkippedFields.partNamedBy(name)
    if (part !== undefined) {
      return refuse(
        name,
        `this might hold the ${part}; name the field exactly \`${part}\` or \`${part}Base64\`, or remove it`
      )
    }
    if (!SkippedFields.isLifetime(name)) continue
    if (typeof field === "object" || !SkippedFields.isNoLifetime(String(field)))
      return refuse(name, SkippedFields.lifetimeRefusal)
  }
  const { expiresAt, key, keyBase64, lease, value, valueBase64 } = fields.success
  const entry = {
    key: keyBase64 ?? Buffer.from(key!),
    value: valueBase64 ?? Buffer.from(value!),
    ...(expiresAt !== undefined && { expiresAt }),
    ...(lease !== undefined && { isLeased: true })
  }
  const refusal = Command.putRefusalOf(entry)
  return refusal === undefined ? Result.succeed(entry) : refuse("size", refusal.message)
}
