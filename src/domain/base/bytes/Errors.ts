/**
 * The errors that decoders return for invalid bytes.
 *
 * Proof: `test/domain/encryption/Errors.test.ts`, `test/domain/Explanation.test.ts`.
 */

import * as Schema from "effect/Schema"
import * as CacheAdvice from "../../CacheAdvice.ts"
import * as ErrorCode from "../../ErrorCode.ts"
import type * as Explanation from "../../Explanation.ts"
import { isBug } from "../../Invariant.ts"
import * as MemoryShortage from "../../MemoryShortage.ts"
import * as ReadableError from "../../ReadableError.ts"

/**
 * Why bytes were refused.
 *
 * - `truncated`: the bytes end too early, or a count exceeds what the remaining bytes can hold.
 * - `trailingBytes`: something follows the end of the format.
 * - `unknownVersion`, `unknownFlag`, `unknownTag`: a value this release does not know.
 * - `outOfRange`: a number, length or text is outside the field's allowed range.
 * - `notCanonical`: a value is not in its one canonical encoding.
 * - `repeated`: an item that may occur only once occurs again.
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
 * The bytes are not valid in the named format. `offset` is the start of the refused field, counted from the
 * first byte of the format. The error never holds the bytes themselves, because they may be user data.
 */
export class Malformed extends ReadableError.WithSchema<Malformed>()("Malformed", {
  format: Schema.String,
  reason: Reason,
  offset: Schema.Int,
  /** The full key, including the prefix, of a stored value that does not match its schema. */
  key: Schema.optionalKey(Schema.String),
  /**
   * The part of the value that does not match the schema: `$.lines[2].amount`, or `$` for the whole value.
   */
  path: Schema.optionalKey(Schema.String)
}) {
  override get message(): string {
    if (this.path !== undefined) {
      const subject = this.key === undefined ? this.format : `value of ${JSON.stringify(this.key)}`
      return `the ${subject} does not match its schema at ${this.path}; use a schema that also accepts the data written earlier, as docs/embed/values.md#changing-a-schema shows`
    }
    return (
      `cannot decode the ${this.format}: ${this.reason} at byte ${this.offset}; ` +
      "check that this data was written by a compatible software version"
    )
  }
}

const textProblems = {
  notUtf8:
    "has bytes that are not UTF-8; save the text as UTF-8, unpack a compressed file, and encode binary data as base64",
  notUtf16: "is in UTF-16 and has an incomplete character; save the text as UTF-8",
  hasNul:
    "has NUL bytes, as UTF-32 and UTF-16 without a byte-order mark do; save the text as UTF-8",
  lineTooLong: "is too long; check that this is the right file"
} as const
const textReasons = Object.keys(textProblems) as ReadonlyArray<keyof typeof textProblems>

/** The input is not readable text. Lines are counted from 1. The error never quotes the input. */
export class TextUnreadable extends ReadableError.WithSchema<TextUnreadable>()("TextUnreadable", {
  line: Schema.Int,
  reason: Schema.Literals(textReasons)
}) {
  override get message(): string {
    return `line ${this.line} ${textProblems[this.reason]}`
  }
}

/** What to do about a damaged data directory. A member's directory must never come from a backup. */
export const damageAdvice: string = CacheAdvice.repairOr(
  "replace this node if the cluster has other members, and otherwise run `sealog recover --skip-damaged` or restore the cluster from a backup"
)

/** `EFBIG`: a damaged list of free pages can send a write far beyond the file's end. */
const fileTooLarge = 27

/** Returns the advice for a failed write that may be due to damage. */
export const ifDamaged = (advice: string): string =>
  `if it fails again, the file may be damaged: ${advice}`

/** Returns the advice for a failed write. LMDB's own codes are negative. */
export function adviceOnWrite(cause: unknown): ReadonlyArray<string> {
  if (MemoryShortage.isCauseOf(cause))
    return [
      `the node is stopping for lack of memory; ${MemoryShortage.remedy}, and restart the node`
    ]
  if (isBug(cause))
    return ["the node is stopping because of a bug; keep its data, and report this message"]
  const restart = "the node is stopping, so check the disk and then restart the node"
  const code = Number(ErrorCode.of(cause))
  return code < 0 || code === fileTooLarge ? [restart, ifDamaged(damageAdvice)] : [restart]
}

/**
 * A small checksummed record is damaged (SPEC §8). The field `record` holds the record's label. The reason
 * `malformed` means that the checksum is valid but the content cannot be decoded. The reason `inconsistent`
 * means that the content contradicts itself. In these two cases, the likely cause is a bug or a record that
 * another release wrote.
 */
export class RecordCorrupted extends ReadableError.WithSchema<RecordCorrupted>()(
  "RecordCorrupted",
  {
    record: Schema.String,
    groupId: Schema.Int,
    reason: Schema.Literals([
      "truncated",
      "checksumMismatch",
      "malformed",
      "inconsistent",
      "missing"
    ])
  }
) {
  /** The finding and the advice that make up the message. */
  get explanation(): Explanation.Explanation {
    const finding = `the internal record ${this.record} of group ${this.groupId} is damaged (${this.reason})`
    return { finding, advice: [damageAdvice] }
  }
}

/**
 * This release does not know the payload's opcode or sub-tag, so a newer release must have written the
 * payload. The node stops applying entries (SPEC §7, §11).
 */
export class UnknownOpcode extends ReadableError.WithSchema<UnknownOpcode>()("UnknownOpcode", {
  opcode: Schema.Int,
  subTag: Schema.optionalKey(Schema.Int)
}) {
  override get message() {
    const subTag = this.subTag === undefined ? "" : `, sub-tag ${this.subTag}`
    return `a log entry contains a command with opcode ${this.opcode}${subTag}, which this release does not know; upgrade this node to the same release as its leader, then restart it`
  }
}
