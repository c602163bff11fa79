/**
 * Reads keys and values from the output of etcd, Consul and Vault, and from `.env` files (SPEC §2).
 *
 * An incomplete or ambiguous input is rejected. An error gives a position, but never a key or a value.
 * Proof: `test/domain/store/kv/ForeignFormats.test.ts`.
 */
import * as Result from "effect/Result"
import * as Schema from "effect/Schema"
import * as EnvFile from "../../base/bytes/EnvFile.ts"
import type { TextUnreadable } from "../../base/bytes/Errors.ts"
import * as TextLines from "../../base/bytes/TextLines.ts"
import * as Limits from "../../Limits.ts"
import * as Command from "./Command.ts"
import { KeyValueLineInvalid } from "./Errors.ts"
import type { ExportedEntry } from "./ExportFormat.ts"
import { Base64, Text } from "./JsonBytes.ts"
import { JsonPartReader, type Part } from "./JsonParts.ts"
import * as JsonSource from "./JsonSource.ts"
import { RepeatedKeys } from "./RepeatedKeys.ts"

type Read<A> = Result.Result<A, KeyValueLineInvalid | TextUnreadable>
type Entries = Read<ReadonlyArray<ExportedEntry>>

/**
 * A mutable reader for one input, which may arrive in pieces of any size. It returns each key once. Do not
 * use it after a failure.
 */
export interface Reader {
  readonly push: (piece: Uint8Array) => Entries
  readonly end: () => Entries
  /** Describes what the input holds but the import does not keep. Call it after `end`. */
  readonly warning?: () => string | undefined
  /** The number of keys that were skipped, because they had a lease. */
  readonly leasedCount?: () => number
}

/** The command that writes each format. */
export const commands = {
  etcd: "etcdctl get -w json",
  consul: "consul kv export",
  vault: "vault kv get -format=json"
} as const

type Tool = keyof typeof commands
interface Place {
  readonly format: Tool | "env"
  readonly line: number
  readonly path: string
}

const refuse = (place: Place, reason: string): Read<never> =>
  Result.fail(new KeyValueLineInvalid({ ...place, reason }))
const topOf = (format: Place["format"]): Place => ({ format, line: 1, path: "top level" })
const adviceOf = (tool: Tool): string =>
  `pass the unchanged output of one \`${commands[tool]}\`${tool === "vault" ? ", or one JSON object without nested objects or lists" : ""}`
const syntaxOf =
  (format: Tool) =>
  (line: number, reason: string): KeyValueLineInvalid =>
    new KeyValueLineInvalid({
      format,
      line,
      path: "syntax",
      reason: `${reason}; ${adviceOf(format)}`
    })

function checkSize(place: Place, entry: ExportedEntry): Read<ExportedEntry> {
  const refusal = Command.putRefusalOf(entry)
  return refusal === undefined ? Result.succeed(entry) : refuse(place, refusal.message)
}

/** Returns a function that appends an entry to `entries`, unless it is a mere repeat. */
function appenderOf(entries: Array<ExportedEntry>, nameOf: (position: number) => string) {
  const keys = new RepeatedKeys({ nameOf })
  return (entry: ExportedEntry, position: number, placeOf: () => Place): Read<void> => {
    const isNew = keys.add(entry, position)
    if (Result.isFailure(isNew)) return refuse(placeOf(), isNew.failure)
    if (isNew.success) entries.push(entry)
    return Result.void
  }
}

const noBytes: Uint8Array = new Uint8Array(0)
const exactly = { onExcessProperty: "error" } as const

const decodeEtcdEntry = Schema.decodeUnknownResult(
  Schema.Struct({
    key: Base64,
    // etcd omits an empty value.
    value: Schema.optionalKey(Base64),
    create_revision: Schema.Unknown,
    mod_revision: Schema.Unknown,
    version: Schema.Unknown,
    lease: Schema.optionalKey(Schema.Unknown)
  }),
  exactly
)
const decodeEtcdRest = Schema.decodeUnknownResult(
  Schema.Struct({
    header: Schema.Unknown,
    kvs: Schema.optionalKey(Schema.Tuple([])),
    more: Schema.optionalKey(Schema.Boolean),
    count: Schema.optionalKey(Schema.Unknown)
  }),
  exactly
)

/**
 * Up to this many entries are held back until a value appears. The output of `--keys-only` looks like a store
 * of empty values, and would erase the real values if it came through a pipe.
 */
const valuelessEntriesMax = 100_000

export function etcd(): Reader {
  const parts = new JsonPartReader({ list: /[{,]"kvs":\[$/, invalid: syntaxOf("etcd") })
  const entries: Array<ExportedEntry> = []
  const append = appenderOf(entries, (number) => `entry ${number}`)
  let count = 0
  let leasedCount = 0
  let hasValue = false
  const noValues = (): Read<never> =>
    refuse(
      topOf("etcd"),
      "the input has no values; omit --keys-only and --count-only. If the values really are empty, use --format jsonl"
    )
  const add = ({ content, line }: Part): Read<void> => {
    const place: Place = { format: "etcd", line, path: `entry ${++count}` }
    const fields = decodeEtcdEntry(content)
    if (Result.isFailure(fields))
      return refuse(
        place,
        `expected a key and a value in base64, with their revisions; ${adviceOf("etcd")}`
      )
    const { key, lease = 0, value = noBytes } = fields.success
    hasValue ||= value.length > 0
    if (!hasValue && count > valuelessEntriesMax) return noValues()
    return Result.flatMap(checkSize(place, { key, value }), (entry) => {
      if (lease === 0) return append(entry, count, () => place)
      leasedCount += 1
      return Result.void
    })
  }
  const finish = ({ content }: Part): Entries => {
    const rest = decodeEtcdRest(content)
    if (Result.isFailure(rest)) return refuse(topOf("etcd"), adviceOf("etcd"))
    if (rest.success.more === true) {
      return refuse(topOf("etcd"), "etcd has more keys than the input holds; omit --limit")
    }
    return !hasValue && (count > 0 || (rest.success.count ?? 0) !== 0)
      ? noValues()
      : Result.succeed(entries)
  }
  return {
    push: (piece) => Result.map(parts.push(piece, add), () => (hasValue ? entries.splice(0) : [])),
    end: () => Result.flatMap(parts.end(add), finish),
    leasedCount: () => leasedCount
  }
}

// `flags` is required, because it distinguishes Consul's list from a list of plain text values.
const decodeConsulEntry = Schema.decodeUnknownResult(
  Schema.Struct({ key: Text, flags: Schema.Number, value: Base64 })
)

export function consul(): Reader {
  const parts = new JsonPartReader({ list: /^\[$/, invalid: syntaxOf("consul") })
  const entries: Array<ExportedEntry> = []
  const append = appenderOf(entries, (number) => `entry ${number}`)
  let count = 0
  let flaggedCount = 0
  const add = ({ content, line }: Part): Read<void> => {
    const place: Place = { format: "consul", line, path: `entry ${++count}` }
    const fields = decodeConsulEntry(content)
    if (Result.isFailure(fields))
      return refuse(
        place,
        `expected a key, numeric flags and a value in base64; ${adviceOf("consul")}`
      )
    const { flags, key, value } = fields.success
    if (flags !== 0) flaggedCount += 1
    return Result.flatMap(checkSize(place, { key: Buffer.from(key), value }), (entry) =>
      append(entry, count, () => place)
    )
  }
  const finish = ({ content }: Part): Entries =>
    Array.isArray(content) && content.length === 0
      ? Result.succeed(entries)
      : refuse(topOf("consul"), adviceOf("consul"))
  return {
    push: (piece) => Result.map(parts.push(piece, add), () => entries.splice(0)),
    end: () => Result.flatMap(parts.end(add), finish),
    warning: () =>
      flaggedCount === 0
        ? undefined
        : `${flaggedCount} of the keys had flags in Consul; the flags are not stored`
  }
}

const Fields = Schema.Record(Schema.String, Schema.Unknown)
const isVaultResponse = Schema.is(Schema.Struct({ request_id: Schema.String, data: Fields }))
/** Version 2 of Vault's key-value engine wraps the secret. Version 1 does not. */
const isVersioned = Schema.is(
  Schema.Struct({
    data: Schema.NullOr(Fields),
    metadata: Schema.Struct({
      created_time: Schema.String,
      destroyed: Schema.Unknown,
      version: Schema.Unknown
    })
  })
)

/** Vault prints an empty `deletion_time` for a secret that it keeps. */
const hasDeletionTime = Schema.is(
  Schema.Struct({ metadata: Schema.Struct({ deletion_time: Schema.NonEmptyString }) })
)

/** A secret alone. Nested fields would let in the output of other tools. */
const isFlat = Schema.is(
  Schema.Record(
    Schema.String,
    Schema.Union([Schema.String, Schema.Number, Schema.Boolean, Schema.Null])
  )
)

/** Each field of the secret becomes a key. Vault's output lacks the secret's path, so `prefix` can add it. */
export function vault(prefix: string): Reader {
  const parts = new JsonPartReader({ invalid: syntaxOf("vault") })
  let isExpiring = false
  const entriesOf = (text: string, secret: string): Entries => {
    const start = text.indexOf(secret)
    const lineAt = (offset: number): number => JsonSource.lineAt(text, start + offset)
    const fields = [...JsonSource.fieldsOf(secret)]
    const entries: Array<ExportedEntry> = []
    const append = appenderOf(entries, (at) => `field ${at + 1} in line ${lineAt(fields[at]![2])}`)
    for (const [at, [name, source, offset]] of fields.entries()) {
      const placeOf = (): Place => ({
        format: "vault",
        line: lineAt(offset),
        path: `field ${at + 1} of the secret`
      })
      if (source === "null")
        return refuse(placeOf(), 'null is ambiguous; write "", or remove the field')
      const value = source.startsWith('"') ? JSON.parse(source) : JsonSource.compact(source)
      const entry = textEntryOf(prefix + name, value)
      if (Result.isFailure(entry)) return refuse(placeOf(), entry.failure)
      const result = append(entry.success, at, placeOf)
      if (Result.isFailure(result)) return Result.fail(result.failure)
    }
    return Result.succeed(entries)
  }
  const finish = ({ content, text }: Part): Entries => {
    if (isFlat(content)) return entriesOf(text, text)
    if (!isVaultResponse(content)) return refuse(topOf("vault"), adviceOf("vault"))
    isExpiring = isVersioned(content.data) && hasDeletionTime(content.data)
    const data = JsonSource.ofField(text, "data")!
    const secret = isVersioned(content.data) ? JsonSource.ofField(data, "data")! : data
    return secret === "null"
      ? refuse(topOf("vault"), "this version of the secret is deleted; pass -version to Vault")
      : entriesOf(text, secret)
  }
  return {
    push: (piece) => Result.map(parts.push(piece), () => []),
    end: () => Result.flatMap(parts.end(), finish),
    warning: () =>
      isExpiring
        ? "the secret has a deletion time in Vault, but its keys will not expire here; delete them yourself, or put them again with --ttl"
        : undefined
  }
}

function textEntryOf(key: string, value: string): Result.Result<ExportedEntry, string> {
  if (!key.isWellFormed() || !value.isWellFormed())
    return Result.fail("expected well-formed Unicode text")
  const entry = { key: Buffer.from(key), value: Buffer.from(value) }
  const refusal = Command.putRefusalOf(entry)
  return refusal === undefined ? Result.succeed(entry) : Result.fail(refusal.message)
}

const envBytesMax = 2 * Limits.mebibyte
/** The escapes in double quotes. Any other backslash is kept. */
const escapes: Readonly<Record<string, string>> = { n: "\n", r: "\r", '"': '"', "\\": "\\", $: "$" }

const listedLinesMax = 20

/** Each variable becomes a key, with `prefix` before its name. The last line of a name wins. */
export function env(prefix: string): Reader {
  const pieces: Array<Uint8Array> = []
  let length = 0
  let referenceCount = 0
  const disputedLines: Array<number> = []
  const entryOf = ({
    line,
    name,
    problem,
    quote,
    value
  }: EnvFile.Assignment): Read<ExportedEntry> => {
    const place: Place = { format: "env", line, path: "variable" }
    if (problem !== undefined) return refuse(place, problem)
    if (quote !== "'" && /(?<!\\)\$[{(A-Z_]/.test(value)) referenceCount += 1
    // dotenv and Node.js end an unquoted value at any `#`, and `\n` is the only escape that both decode.
    const isDisputed =
      quote === '"' ? /\\[r"\\$]/.test(value) : quote === undefined && value.includes("#")
    if (isDisputed) disputedLines.push(line)
    const text =
      quote === '"'
        ? value.replace(/\\(.)/gs, (pair, character: string) => escapes[character] ?? pair)
        : value
    return Result.orElse(textEntryOf(prefix + name, text), (reason) => refuse(place, reason))
  }
  const entriesOf = (text: string): Entries => {
    const entries = new Map<string, ExportedEntry>()
    for (const assignment of EnvFile.parse(text, { escapesQuotes: true })) {
      const entry = entryOf(assignment)
      if (Result.isFailure(entry)) return Result.fail(entry.failure)
      entries.set(assignment.name, entry.success)
    }
    return Result.succeed([...entries.values()])
  }
  return {
    push: (piece) => {
      if (length + piece.length > envBytesMax) {
        return refuse(topOf("env"), `the input has more than ${envBytesMax} bytes; split it`)
      }
      pieces.push(Buffer.from(piece))
      length += piece.length
      return Result.succeed([])
    },
    end: () => Result.flatMap(TextLines.decode(Buffer.concat(pieces)), entriesOf),
    warning: () =>
      [
        referenceCount > 0 &&
          `a reference such as $NAME occurs in ${referenceCount} of the values; it is stored as written, not expanded`,
        disputedLines.length > 0 &&
          `dotenv or Node.js would read another value in ${lineListOf(disputedLines)}; put a space before a comment, and single quotes around a value with # or a backslash`
      ]
        .filter(Boolean)
        .join(". Also, ") || undefined
  }
}

function lineListOf(lines: ReadonlyArray<number>): string {
  const rest = lines.length > listedLinesMax ? ` and ${lines.length - listedLinesMax} more` : ""
  return `${lines.length === 1 ? "line" : "lines"} ${lines.slice(0, listedLinesMax).join(", ")}${rest}`
}
