/**
 * The plaintext export of the key-value store, which moves data from one cluster to another (SPEC §2).
 *
 * The reader rejects an export that is truncated, lacks a line or repeats a key. Memory use is bounded by one
 * line, whatever the input. Proof: `ExportFormat.test.ts`.
 *
 * Shape, in JSON lines:
 * - the header `{"format":"sealog-kv-export","version":2}`
 * - one entry `{"key":…,"value":…}` per key, in base64, with keys ascending as unsigned bytes. In version 2,
 *   an entry can end with `"expiresAt":…`, in Unix milliseconds.
 * - the end `{"end":true,"count":…,"checksum":…,"firstRevision":…,"lastRevision":…}`. The checksum is the
 *   CRC-32 of all entry lines, each with its line feed, as 8 hex digits. `firstRevision` and `lastRevision`
 *   can differ, because the keys are read in pages. They are the lowest and the highest revision at which a
 *   page was read.
 */
import { crc32 } from "node:zlib"
import * as Option from "effect/Option"
import * as Result from "effect/Result"
import * as Schema from "effect/Schema"
import type { TextUnreadable } from "../../base/bytes/Errors.ts"
import { SavedTextReader } from "../../base/bytes/TextLines.ts"
import { Revision } from "../../Ids.ts"
import * as Limits from "../../Limits.ts"
import type { KeyedValue } from "../machine/ValueStore.ts"
import * as Command from "./Command.ts"
import { ExportInvalid } from "./Errors.ts"

export interface ExportedEntry {
  readonly key: Uint8Array
  readonly value: Uint8Array
  readonly expiresAt?: number
}

/** The contents of an export's last line. */
export interface ExportSummary {
  readonly count: number
  /**
   * The lowest revision of the store that the export saw. Writes can continue while the keys are exported. If
   * this revision equals `lastRevision`, the store did not change in that time.
   */
  readonly firstRevision: Revision
  readonly lastRevision: Revision
}

const formatName = "sealog-kv-export"
/** Version 1 has no deadlines. It is read, but no longer written. */
const versions = { plain: 1, deadlines: 2 } as const

/**
 * The size limit of a line. It leaves room for the largest key and value in base64, plus their field names.
 */
export const lineBytesMax = 2 * Limits.mebibyte

/** Builds the text of one export. Each method returns whole lines. The writer is mutable. */
export class ExportWriter {
  private count = 0
  private checksum = 0

  header(): string {
    return line({ format: formatName, version: versions.deadlines })
  }

  /** Returns one line for each entry. The entries must be sorted by key. */
  entries(entries: ReadonlyArray<KeyedValue>): string {
    const text = entries.map(lineOf).join("")
    this.count += entries.length
    this.checksum = crc32(text, this.checksum)
    return text
  }

  end(revisions: Omit<ExportSummary, "count">): string {
    return line({ end: true, count: this.count, checksum: hex(this.checksum), ...revisions })
  }
}

/**
 * A mutable reader for one export, which may arrive in pieces of any size. The reader skips blank lines. It
 * also accepts a file that an editor has saved with a different encoding or different line ends. Do not use
 * the reader after a failure.
 */
export class ExportReader {
  private readonly lines = new SavedTextReader({ lineBytesMax })
  /** The number of the last line that was read. */
  private lineNumber = 0
  private hasHeader = false
  /** True once the header has shown that entries may have deadlines. */
  hasDeadlines = false
  private summary: ExportSummary | undefined = undefined
  private count = 0
  private checksum = 0
  private lastKey: Uint8Array = new Uint8Array(0)

  /** Reads the next piece of input, and returns the entries of all lines that are now complete. */
  push(piece: Uint8Array): Result.Result<ReadonlyArray<ExportedEntry>, Refusal> {
    this.lines.feed(piece)
    return this.readLines()
  }

  /** Call this after the last piece. Fails unless the export is complete. */
  end(): Result.Result<ExportSummary, Refusal> {
    this.lines.end()
    const rest = this.readLines()
    if (this.lineNumber === 0) return this.refuse("empty")
    if (Result.isFailure(rest)) {
      // A malformed last line without a line end means that the file was truncated.
      const isCutOff = rest.failure._tag === "ExportInvalid" && rest.failure.reason === "malformed"
      return isCutOff ? this.refuse("endMissing") : Result.fail(rest.failure)
    }
    return this.summary === undefined ? this.refuse("endMissing") : Result.succeed(this.summary)
  }

  private readLines(): Result.Result<ReadonlyArray<ExportedEntry>, Refusal> {
    const entries: Array<ExportedEntry> = []
    for (;;) {
      const next = this.lines.next()
      if (Result.isFailure(next)) return this.refuseUnreadable(next.failure)
      if (next.success === undefined) return Result.succeed(entries)
      const { number, text } = next.success
      if (text.trim() === "") continue
      this.lineNumber = number
      const entry = this.readLine(text)
      if (Result.isFailure(entry)) return Result.fail(entry.failure)
      if (entry.success !== undefined) entries.push(entry.success)
    }
  }

  /** Returns the entry on this line. The result is `undefined` for the export's header and end line. */
  private readLine(text: string): Result.Result<ExportedEntry | undefined, ExportInvalid> {
    if (this.summary !== undefined) return this.refuse("afterEnd")
    const json = decodeLine(text)
    if (!this.hasHeader) {
      const header = Option.flatMap(json, decodeHeader)
      if (Option.isNone(header)) return this.refuse("notAnExport")
      const { version } = header.value
      this.hasDeadlines = version === versions.deadlines
      if (version !== versions.plain && !this.hasDeadlines) return this.refuse("versionUnknown")
      this.hasHeader = true
      return Result.succeed(undefined)
    }
    const entry = Option.flatMap(Option.flatMap(json, decodeEntry), decodeBase64)
    if (Option.isSome(entry)) return this.readEntry(entry.value)
    const end = Option.flatMap(json, decodeEnd)
    return Option.isSome(end) ? this.readEnd(end.value) : this.refuse("malformed")
  }

  private readEntry(entry: ExportedEntry): Result.Result<ExportedEntry, ExportInvalid> {
    if (entry.expiresAt !== undefined && !this.hasDeadlines) return this.refuse("malformed")
    if (Command.putRefusalOf(entry) !== undefined) return this.refuse("beyondLimits")
    if (Buffer.compare(entry.key, this.lastKey) <= 0) return this.refuse("notAscending")
    this.lastKey = entry.key
    this.count += 1
    this.checksum = crc32(lineOf(entry), this.checksum)
    return Result.succeed(entry)
  }

  private readEnd({
    checksum,
    count,
    firstRevision,
    lastRevision
  }: typeof End.Type): Result.Result<undefined, ExportInvalid> {
    if (count !== this.count) return this.refuse("countDiffers")
    if (checksum !== hex(this.checksum)) return this.refuse("checksumDiffers")
    this.summary = { count, firstRevision, lastRevision }
    return Result.succeed(undefined)
  }

  /**
   * Converts a text decoding failure into an export error. An export is pure ASCII, so invalid UTF-8 means
   * that the export is damaged, or that the file is not an export.
   */
  private refuseUnreadable(failure: TextUnreadable): Result.Result<never, Refusal> {
    this.lineNumber = failure.line
    switch (failure.reason) {
      case "lineTooLong":
        return this.refuse("lineTooLong")
      case "notUtf8":
        return this.refuse(this.hasHeader ? "malformed" : "notAnExport")
      default:
        return Result.fail(failure)
    }
  }

  private refuse(reason: ExportInvalid["reason"]): Result.Result<never, ExportInvalid> {
    return Result.fail(new ExportInvalid({ line: Math.max(1, this.lineNumber), reason }))
  }
}

type Refusal = ExportInvalid | TextUnreadable

const Header = Schema.Struct({ format: Schema.Literal(formatName), version: Schema.Int })
export const ExpiresAt: Schema.Codec<number> = Schema.Int.check(
  Schema.isBetween({ minimum: 0, maximum: Limits.deadlineMax })
)
const Entry = Schema.Struct({
  key: Schema.String,
  value: Schema.String,
  expiresAt: Schema.optionalKey(ExpiresAt)
})
const End = Schema.Struct({
  end: Schema.Literal(true),
  count: Schema.Int,
  checksum: Schema.String,
  firstRevision: Revision,
  lastRevision: Revision
})

const exactly = { onExcessProperty: "error" } as const
const decodeLine = Schema.decodeUnknownOption(Schema.fromJsonString(Schema.Unknown))
/**
 * Decodes the header. Extra fields are allowed, so that a header from a newer release fails with
 * `versionUnknown` instead of `notAnExport`.
 */
const decodeHeader = Schema.decodeUnknownOption(Header)
/** Whether this parsed line is the header of an export. */
export const isHeader: (line: unknown) => boolean = Schema.is(Header)
const decodeEntry = Schema.decodeUnknownOption(Entry, exactly)
const decodeEnd = Schema.decodeUnknownOption(End, exactly)

const line = (content: unknown): string => `${JSON.stringify(content)}\n`
/**
 * Returns the entry's line as `kv export` writes it. The reader rebuilds each line with this function, and
 * computes the checksum from the rebuilt lines, not from the file's actual text. So the checksum still
 * matches after an editor has changed spaces or line ends.
 */
const lineOf = ({ expiresAt, key, value }: ExportedEntry) =>
  line({ key: base64(key), value: base64(value), expiresAt })
const hex = (checksum: number): string => checksum.toString(16).padStart(8, "0")

const base64 = (bytes: Uint8Array): string =>
  Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength).toString("base64")

/**
 * Decodes base64 strictly. `Buffer.from` skips invalid characters, so the result is encoded again and
 * compared with the input.
 */
function bytesOf(text: string): Option.Option<Buffer> {
  const bytes = Buffer.from(text, "base64")
  return bytes.toString("base64") === text ? Option.some(bytes) : Option.none()
}

const decodeBase64 = ({
  key,
  value,
  ...deadline
}: typeof Entry.Type): Option.Option<ExportedEntry> =>
  Option.map(Option.all({ key: bytesOf(key), value: bytesOf(value) }), (pair) => ({
    ...pair,
    ...deadline
  }))
