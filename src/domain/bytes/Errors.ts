/** How a byte format says that bytes are not of it. */
import * as Schema from "effect/Schema"

/**
 * Why bytes were refused.
 *
 * - `truncated`: they end before the format does, or a count promises more than can follow.
 * - `trailingBytes`: something follows the end of the format.
 * - `unknownVersion`, `unknownFlag`, `unknownTag`: a value this release does not know.
 * - `outOfRange`: a number, a length or a text outside what the field may hold.
 * - `notCanonical`: a second spelling of a value that has exactly one.
 * - `repeated`: what may occur once occurs again.
 */
export const Reason = Schema.Literals([
  "truncated",
  "trailingBytes",
  "unknownVersion",
  "unknownFlag",
  "unknownTag",
  "outOfRange",
  "notCanonical",
  "repeated"
])
export type Reason = typeof Reason.Type

/**
 * Bytes that are not of the named format. `offset` counts from the first byte of the format and is
 * where the refused field begins. Never holds the bytes themselves: they may be a user's.
 */
export class Malformed extends Schema.TaggedError<Malformed>()("Malformed", {
  format: Schema.String,
  reason: Reason,
  offset: Schema.Int,
  /** The key, with its prefix, of a stored value that its schema rejects. */
  key: Schema.optionalKey(Schema.String),
  /** Where a schema rejects the value: `$.lines[2].amount`, or `$` for the whole value. */
  path: Schema.optionalKey(Schema.String)
}) {
  override get message(): string {
    if (this.path !== undefined) {
      const subject = this.key === undefined ? this.format : `value of ${JSON.stringify(this.key)}`
      return `the ${subject} does not match its schema at ${this.path}; use a schema that also reads what was written earlier`
    }
    return (
      `these bytes are not a ${this.format}: ${this.reason} at byte ${this.offset}; ` +
      "compare the software versions of the writer and of this reader"
    )
  }
}

const whatIsWrong = {
  notUtf8:
    "has bytes that are not UTF-8; save the text as UTF-8, and give what is no text in base64",
  notUtf16: "is of a text in UTF-16 and has half a character; save the text as UTF-8",
  utf32: "is of a text in UTF-32; save the text as UTF-8",
  compressed: "is compressed; unpack it first",
  lineTooLong: "is longer than any that belongs here; see that it is the right file"
} as const
const textReasons = Object.keys(whatIsWrong) as ReadonlyArray<keyof typeof whatIsWrong>

/** What was given is not text that can be read. Lines are counted from 1; nothing of the text is told. */
export class TextUnreadable extends Schema.TaggedError<TextUnreadable>()("TextUnreadable", {
  line: Schema.Int,
  reason: Schema.Literals(textReasons)
}) {
  override get message(): string {
    return `line ${this.line} ${whatIsWrong[this.reason]}`
  }
}

/**
 * A small record that carries its own checksum is not what its name says (SPEC §8). `record` is its
 * label; `malformed` means the checksum holds and the content does not, `inconsistent` that the
 * content contradicts itself: another release wrote it, or a bug did.
 */
export class RecordCorrupted extends Schema.TaggedError<RecordCorrupted>()("RecordCorrupted", {
  record: Schema.String,
  groupId: Schema.Int,
  reason: Schema.Literals(["truncated", "checksumMismatch", "malformed", "inconsistent", "missing"])
}) {
  override get message() {
    return `record ${this.record} of group ${this.groupId} is damaged (${this.reason}); restore this node from its peers, or the cluster from a backup`
  }
}

/**
 * The payload begins with an opcode, or an opcode and a sub-tag, that this release does not know: a
 * newer release wrote it. Apply halts (SPEC §7, §11).
 */
export class UnknownOpcode extends Schema.TaggedError<UnknownOpcode>()("UnknownOpcode", {
  opcode: Schema.Int,
  subTag: Schema.optionalKey(Schema.Int)
}) {
  override get message() {
    const subTag = this.subTag === undefined ? "" : `, sub-tag ${this.subTag}`
    return `a payload has opcode ${this.opcode}${subTag}, which this release does not know; upgrade this node to the release of its leader and start it again`
  }
}
