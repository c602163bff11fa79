/**
 * The errors of the KV store.
 *
 * Proof: `test/domain/store/kv/Command.test.ts`, `test/domain/encryption/Errors.test.ts`.
 */
import * as Schema from "effect/Schema"
import * as CacheAdvice from "../../CacheAdvice.ts"
import type * as Explanation from "../../Explanation.ts"
import * as ReadableError from "../../ReadableError.ts"
import * as RescueAdvice from "../../RescueAdvice.ts"

/** A key must have at least one byte. */
export class KeyEmpty extends ReadableError.WithSchema<KeyEmpty>()("KeyEmpty", {}) {
  override get message() {
    return "the key is empty; a key needs at least one byte"
  }
}

/** The key is longer than 1,024 bytes. */
export class KeyTooLarge extends ReadableError.WithSchema<KeyTooLarge>()("KeyTooLarge", {
  bytes: Schema.Int,
  bytesMax: Schema.Int
}) {
  override get message() {
    return `the key has ${this.bytes} bytes, but at most ${this.bytesMax} are allowed; choose a shorter key`
  }
}

/** The value is longer than 1 MiB. */
export class ValueTooLarge extends ReadableError.WithSchema<ValueTooLarge>()("ValueTooLarge", {
  bytes: Schema.Int,
  bytesMax: Schema.Int
}) {
  override get message() {
    return `the value has ${this.bytes} bytes, but at most ${this.bytesMax} are allowed; split it over several keys`
  }
}

/** The encoded request is longer than 4 MiB. */
export class RequestTooLarge extends ReadableError.WithSchema<RequestTooLarge>()(
  "RequestTooLarge",
  {
    bytes: Schema.Int,
    bytesMax: Schema.Int
  }
) {
  override get message() {
    return `the request has ${this.bytes} bytes, but at most ${this.bytesMax} are allowed; split it into several requests`
  }
}

/** A transaction has more than 128 items in `compares`, `onSuccess` or `onFailure`. */
export class TooManyOperations extends ReadableError.WithSchema<TooManyOperations>()(
  "TooManyOperations",
  { count: Schema.Int, countMax: Schema.Int }
) {
  override get message() {
    return `the transaction has ${this.count} conditions or operations in a single list, but at most ${this.countMax} are allowed; split the transaction`
  }
}

/**
 * Two operations in one branch of a transaction use the same key. This is rejected, because the result would
 * depend on the order of the operations.
 */
export class KeyRepeated extends ReadableError.WithSchema<KeyRepeated>()("KeyRepeated", {}) {
  override get message() {
    return "a branch of the transaction uses the same key twice; use each key at most once per branch"
  }
}

/** The revision is not a whole number from 0 to 2^48 − 1. A watch cannot start at revision 0. */
export class RevisionOutOfRange extends ReadableError.WithSchema<RevisionOutOfRange>()(
  "RevisionOutOfRange",
  { revision: Schema.Number, revisionMax: Schema.Int }
) {
  override get message() {
    return `revision ${this.revision} is out of range: it must be a whole number from 0 to ${this.revisionMax}, and a watch cannot start at 0. Use a revision that the store has returned`
  }
}

/** The `limit` of a range is not a whole number from 1 to 10,000. */
export class RangeLimitOutOfRange extends ReadableError.WithSchema<RangeLimitOutOfRange>()(
  "RangeLimitOutOfRange",
  { limit: Schema.Number, limitMax: Schema.Int }
) {
  override get message() {
    return `the limit of a range must be 1..${this.limitMax} entries, not ${this.limit}; to read more, request the next page with the continuation (the last key of the previous page), or with \`after\` in a call of \`page\``
  }
}

/**
 * The `get` operations and conditions of a transaction would together read more than 4 MiB. Nothing was
 * changed. A range request never fails with this error: it returns a shorter page instead.
 */
export class TxnReadTooLarge extends ReadableError.WithSchema<TxnReadTooLarge>()(
  "TxnReadTooLarge",
  {
    bytesMax: Schema.Int
  }
) {
  override get message() {
    return `the transaction would read more than ${this.bytesMax} bytes of values, so nothing was changed; compare revisions instead of values, and read large values in separate requests`
  }
}

/** The errors for an invalid key. The request is rejected before it is sent or proposed. */
export type KeyRefusal = KeyEmpty | KeyTooLarge
/** The errors for an invalid key or value. The request is rejected before it is sent or proposed. */
export type PutRefusal = KeyRefusal | ValueTooLarge
/** The errors for invalid bounds or an invalid limit of a range. */
export type RangeRefusal = KeyRefusal | RangeLimitOutOfRange
/** The errors for an invalid transaction. The transaction is rejected before it is sent or proposed. */
export type TxnRefusal =
  | PutRefusal
  | TooManyOperations
  | KeyRepeated
  | RevisionOutOfRange
  | RequestTooLarge
export type Refusal = PutRefusal | RangeRefusal | TxnRefusal

const rescue =
  "If the line is a message, as after `2>&1`, rescue the export with `grep '^{' FILE > NEW`"

const flatObject = "For one JSON object of names and values, or Vault's output, use --format vault"

const exportProblems = {
  empty: "is missing because the input is empty; pass a file that `kv export` wrote",
  notAnExport: `is not the first line of an export; pass an uncompressed file that \`kv export\` wrote, or use --format jsonl or --format csv for your own data. For the files of other tools, use --format etcd, consul or env. ${flatObject}. ${rescue}`,
  versionUnknown:
    "has a format version that this release cannot read; import the file with the release that wrote it",
  lineTooLong: "is longer than any line of an export; pass a file that `kv export` wrote",
  malformed: "does not hold a key and its value; the file is damaged, so export again",
  beyondLimits:
    "holds a key or a value whose size is not allowed; the file was changed, export again",
  notAscending:
    "has a key that does not sort after the previous key; the file was changed, export again",
  countDiffers:
    "has a count that does not match the lines before it; the file is damaged, export again",
  checksumDiffers:
    "has a checksum that does not match the lines before it; the file is damaged, export again",
  afterEnd: `comes after the end of the export; import one export at a time. ${rescue}`,
  endMissing:
    "is the last line, but the export's end marker is missing; the file was cut off, export again"
} as const
const exportReasons = Object.keys(exportProblems) as ReadonlyArray<keyof typeof exportProblems>

/** The input is not a complete export of the key-value store. Line numbers start at 1. */
export class ExportInvalid extends ReadableError.WithSchema<ExportInvalid>()("ExportInvalid", {
  line: Schema.Int,
  reason: Schema.Literals(exportReasons)
}) {
  override get message() {
    return `line ${this.line} ${exportProblems[this.reason]}`
  }
}

/**
 * A line in the user's input does not hold a valid key and value. Line numbers start at 1.
 */
export class KeyValueLineInvalid extends ReadableError.WithSchema<KeyValueLineInvalid>()(
  "KeyValueLineInvalid",
  {
    line: Schema.Int,
    path: Schema.String,
    reason: Schema.String,
    /** The format of the input. The field is absent if the input is JSON lines. */
    format: Schema.optionalKey(Schema.Literals(["csv", "etcd", "consul", "vault", "env"]))
  }
) {
  override get message() {
    const problem = `line ${this.line} is invalid (${this.path}): ${this.reason}`
    return this.format === undefined && ["syntax", "top level"].includes(this.path)
      ? `${problem}. Each line must have the form {"key":TEXT,"value":VALUE}, with keyBase64 and valueBase64 for binary data. ${flatObject}`
      : problem
  }
}

/** The description of a transaction does not have the shape that `kv txn` reads. */
export class TxnDescriptionInvalid extends ReadableError.WithSchema<TxnDescriptionInvalid>()(
  "TxnDescriptionInvalid",
  { line: Schema.Int, path: Schema.String, reason: Schema.String }
) {
  override get message() {
    return `line ${this.line} of the transaction is invalid (${this.path}): ${this.reason}. Run \`kv txn --help\` to see the format`
  }
}

/**
 * A stored value is damaged: it does not match its key name, revision or header (SPEC §5). The error omits
 * the key name, which may be a secret. The reason `notSealed` means that the value is plaintext, although it
 * was written after encryption was enabled. With the revision 0, `tagMismatch` stands for any row that fails
 * its checksum or cannot be read, encrypted or not.
 */
export class ValueCorrupted extends ReadableError.WithSchema<ValueCorrupted>()("ValueCorrupted", {
  groupId: Schema.Int,
  revision: Schema.Int,
  reason: Schema.Literals([
    "truncated",
    "badHeader",
    "notSealed",
    "badVersion",
    "badFlag",
    "unknownKeyId",
    "tagMismatch"
  ])
}) {
  /** The finding and the advice that make up the message. */
  get explanation(): Explanation.Explanation {
    const finding =
      this.revision === 0 && this.reason === "tagMismatch"
        ? `a stored row in group ${this.groupId} is damaged (it fails its check, or cannot be read)`
        : `a value stored at revision ${this.revision} in group ${this.groupId} is damaged (${this.reason})`
    const advice = `run \`sealog check\` to find the damaged keys. If no member has a good copy, restore a backup, or save the other keys with \`sealog kv export --skip-damaged\` ${RescueAdvice.plaintextNote}`
    return { finding, advice: [CacheAdvice.repairOr(advice)] }
  }
}
