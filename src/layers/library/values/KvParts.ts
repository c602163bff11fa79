/**
 * Constructors for spans, compares and operations. Each accepts text or bytes.
 *
 * Text is encoded as UTF-8. A constructor throws `SchemaError` if the text contains a lone surrogate, because
 * different strings could otherwise encode to the same bytes.
 * Proof: `test/layers/library/values/Kv.test.ts`.
 */
import * as Result from "effect/Result"
import type { LeaseId, Revision } from "../../../domain/Ids.ts"
import * as Span from "../../../domain/store/kv/Span.ts"
import type { AnyOperation, Compare, Operation, Operator } from "../../../domain/store/kv/Txn.ts"
import * as ByteArguments from "../../base/calls/ByteArguments.ts"
import * as ExpiringWrites from "../../base/calls/ExpiringWrites.ts"
import * as OptionArguments from "../../base/calls/OptionArguments.ts"
import * as Text from "./Text.ts"

const bytesOf = (input: Text.TextOrBytes, what: ByteArguments.Argument = "key"): Uint8Array =>
  ByteArguments.of(Result.getOrThrow(Text.bytesOf(input, what)), what)

/** The keys that a range or a watch covers. */
export type KvSpan = Span.Span

/** Builds a span: the keys that a range or a watch covers. Keys are ordered by their bytes. */
export const KvSpan = {
  /** Every key of the store. */
  all: Span.all,
  /** The keys that begin with `prefix`. */
  prefix: (prefix: Text.TextOrBytes): KvSpan => ({
    _tag: "Prefix",
    prefix: bytesOf(prefix, "prefix")
  }),
  /** Exactly one key. */
  key: (key: Text.TextOrBytes): KvSpan => Span.only(bytesOf(key)),
  /** Includes `from` and excludes `until`. Without `until`, the span has no upper bound. */
  between: (from: Text.TextOrBytes, until?: Text.TextOrBytes): KvSpan => ({
    _tag: "Between",
    from: bytesOf(from, "bound `from`"),
    until: until === undefined ? undefined : bytesOf(until, "bound `until`")
  })
} as const

/**
 * A key and its revision, as returned by `find` or by a range read. An entry of a `KvValues` view has a text
 * `key` that omits the view's prefix. So every text `key` must come with a `prefix`, and the stored key is
 * `prefix + key`.
 */
export type FoundKey =
  | { readonly prefix: string; readonly key: string; readonly revision: Revision }
  | { readonly prefix?: undefined; readonly key: Uint8Array; readonly revision: Revision }

/** A condition of a transaction. */
export type KvCompare = Compare

/** Builds the conditions of a transaction. */
export const KvCompare = {
  /** Holds if the key exists, whatever its value. */
  exists: (key: Text.TextOrBytes): KvCompare => ({
    _tag: "Exists",
    key: bytesOf(key),
    exists: true
  }),
  /** Holds if the key does not exist. Use it to create a key only once. */
  missing: (key: Text.TextOrBytes): KvCompare => ({
    _tag: "Exists",
    key: bytesOf(key),
    exists: false
  }),
  /** Holds if the key was neither written nor deleted since you read `found`. */
  unchanged: (found: FoundKey): KvCompare => {
    if (found?.key === undefined) {
      throw OptionArguments.refusal(
        'KvCompare.unchanged needs an entry with its key, from `find` or a range. If nothing was found, use KvCompare.missing(key) or view.compare.missing(key). After `get` of KvStore or of the promise client, use KvCompare.revision(key, "equal", found.revision)'
      )
    }
    const { key, prefix = "", revision } = found
    return KvCompare.revision(
      Buffer.concat([bytesOf(prefix, "prefix"), bytesOf(key)]),
      "equal",
      revision
    )
  },
  /** Compares the revision of the key's last write with `revision`. A missing key has revision 0. */
  revision: (key: Text.TextOrBytes, operator: Operator, revision: Revision): KvCompare => ({
    _tag: "Revision",
    key: bytesOf(key),
    operator,
    revision
  }),
  /** Compares the stored bytes with `value`. */
  value: (key: Text.TextOrBytes, operator: Operator, value: Text.TextOrBytes): KvCompare => ({
    _tag: "Value",
    key: bytesOf(key),
    operator,
    value: bytesOf(value, "value")
  })
} as const

/** An operation of a transaction. */
export type KvOperation = Operation

/** Stores a value that expires. Run the operation with `Kv.txn`. */
function put(
  key: Text.TextOrBytes,
  value: Text.TextOrBytes,
  options: ExpiringWrites.ExpiryOptions
): AnyOperation
/** Stores a value. With `lease`, the key is removed when that lease ends. */
function put(
  key: Text.TextOrBytes,
  value: Text.TextOrBytes,
  options?: {
    /** The key is removed when this lease ends. */
    readonly lease?: LeaseId | undefined
  }
): KvOperation
function put(
  key: Text.TextOrBytes,
  value: Text.TextOrBytes,
  input?: ExpiringWrites.LifetimeOptions
): AnyOperation {
  const options = OptionArguments.of("a put", input, OptionArguments.leased)
  return ExpiringWrites.putOf(bytesOf(key), bytesOf(value, "value"), options)
}

/** Builds the operations of a transaction. */
export const KvOperation = {
  /** Stores a value. With `lease`, `ttl` or `expiresAt`, the key is removed later. */
  put,
  /** Deletes a key. A missing key is not an error. */
  delete: (key: Text.TextOrBytes): KvOperation => ({ _tag: "Delete", key: bytesOf(key) }),
  /** Reads a key. The transaction's `results` hold `Found` or `NotFound` for it. */
  get: (key: Text.TextOrBytes): KvOperation => ({ _tag: "Get", key: bytesOf(key) })
} as const
