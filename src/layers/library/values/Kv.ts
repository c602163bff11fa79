/**
 * Key-value functions that take text, as in `Kv.put("a", "b")`. They use the `KvStore` service.
 *
 * Text is stored as UTF-8, and always reads back unchanged. `SchemaError` means that the text has a lone
 * surrogate, and that nothing was sent. `Malformed` means that the stored bytes are not text.
 * Lists, counts and deletions of a range skip the keys of locks.
 * Proof: `test/layers/library/values/Kv.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Predicate from "effect/Predicate"
import * as Result from "effect/Result"
import type * as Schema from "effect/Schema"
import * as Stream from "effect/Stream"
import type { Malformed } from "../../../domain/base/bytes/Errors.ts"
import type { Revision } from "../../../domain/Ids.ts"
import type * as Errors from "../../../domain/store/kv/Errors.ts"
import * as Span from "../../../domain/store/kv/Span.ts"
import {
  type AnyOperation,
  type Compare,
  keyRefusalOf,
  type Operation
} from "../../../domain/store/kv/Txn.ts"
import type { KeyedValue, StoredValue } from "../../../domain/store/machine/ValueStore.ts"
import type { ChangeSet } from "../../../domain/store/watch/Change.ts"
import type { KvDeleted, KvPut, KvTxn } from "../../../services/store/Answers.ts"
import type { ExpiryFailure } from "../../../services/store/KvStore.ts"
import {
  type KvReadFailure,
  KvStore,
  type KvWriteFailure,
  type PutOptions,
  type WriteOptions
} from "../../../services/store/KvStore.ts"
import type { Watch } from "../../../services/store/Watch.ts"
import * as ByteArguments from "../../base/calls/ByteArguments.ts"
import * as ExpiringWrites from "../../base/calls/ExpiringWrites.ts"
import * as OptionArguments from "../../base/calls/OptionArguments.ts"
import * as WithoutWaiters from "../../base/calls/WithoutWaiters.ts"
import * as KvPage from "./KvPage.ts"
import * as KvPages from "./KvPages.ts"
import * as KvRanges from "./KvRanges.ts"
import * as PastChanges from "./PastChanges.ts"
import * as Text from "./Text.ts"

/** The options of a read. By default, a read sees every write that was acknowledged before it began. */
export interface GetOptions {
  /** Reads the local state of the node, which may lag behind the cluster. */
  readonly stale?: boolean | undefined
  /** Makes `find` return `lease: null` for a key without a lease. */
  readonly withExpiry?: boolean | undefined
}

/** A key with its value as text. You can pass the entry to `KvCompare.unchanged`. */
export interface Entry extends Pick<StoredValue, "expiresAt" | "lease"> {
  /** The prefix is always empty here. Only a `KvValues` view splits a stored key into `prefix` and `key`. */
  readonly prefix: ""
  /** The whole key. */
  readonly key: string
  /** The value, decoded as UTF-8. */
  readonly value: string
  /** The revision of the key's last write. */
  readonly revision: Revision
  /** The revision of the write that created the key. */
  readonly createRevision: Revision
}

/** The errors of reading one key. `SchemaError` means that the key contains a lone surrogate. */
type GetFailure = KvReadFailure | Errors.KeyRefusal | Schema.SchemaError

const bytesOf = (input: Text.TextOrBytes, what: ByteArguments.Argument = "key") =>
  Effect.fromResult(Text.bytesOf(input, what))

const stored = (key: Text.TextOrBytes, options: GetOptions | undefined) =>
  KvStore.use((store) => Effect.flatMap(bytesOf(key), (bytes) => store.get(bytes, options)))

/** The errors of every put. */
type PutFailure = KvWriteFailure | Errors.PutRefusal | Schema.SchemaError

/** Stores a value that the cluster deletes later, as in `Kv.put("token", "ada", { ttl: "90 days" })`. */
export function put(
  key: Text.TextOrBytes,
  value: Text.TextOrBytes,
  options: ExpiringWrites.ExpiryOptions & WriteOptions
): Effect.Effect<KvPut, PutFailure | ExpiryFailure, KvStore>
/**
 * Stores a value, and returns the revision of this write. Text is stored as UTF-8. A key has 1 to 1,024
 * bytes, and a value has at most 1 MiB. Text with a lone surrogate fails with `SchemaError`.
 */
export function put(
  key: Text.TextOrBytes,
  value: Text.TextOrBytes,
  options?: PutOptions
): Effect.Effect<KvPut, KvWriteFailure | Errors.PutRefusal | Schema.SchemaError, KvStore>
export function put(
  key: Text.TextOrBytes,
  value: Text.TextOrBytes,
  options?: PutOptions
): Effect.Effect<KvPut, PutFailure | ExpiryFailure, KvStore> {
  return KvStore.use((store) =>
    Effect.flatMap(Effect.all([bytesOf(key), bytesOf(value, "value")]), (pair) =>
      ExpiringWrites.put(store, pair, options)
    )
  )
}

/** Returns the bytes of a value, or `undefined` if the key does not exist. */
export const get = (
  key: Text.TextOrBytes,
  options?: GetOptions
): Effect.Effect<Uint8Array | undefined, GetFailure, KvStore> =>
  Effect.map(stored(key, options), (entry) => entry?.value)

/** Returns the text of a value with its revisions and its lifetime, or `undefined` for a missing key. */
export const find = (
  key: string,
  options?: GetOptions
): Effect.Effect<Entry | undefined, GetFailure | Malformed, KvStore> =>
  KvStore.use((store) =>
    Effect.flatMap(bytesOf(key), (bytes) => ExpiringWrites.find(store, bytes, options))
  ).pipe(
    Effect.flatMap((entry) => (entry ? Effect.fromResult(entryOf(key, entry)) : Effect.undefined))
  )

const entryOf = (key: string, entry: StoredValue): Result.Result<Entry, Malformed> =>
  Result.map(Text.decode(entry.value, "text"), (value) => ({ prefix: "", key, ...entry, value }))

/**
 * Returns the text of a value, or `undefined` if the key does not exist. Fails with `Malformed` if the stored
 * bytes are not UTF-8.
 */
export const getText = (
  key: string,
  options?: GetOptions
): Effect.Effect<string | undefined, GetFailure | Malformed, KvStore> =>
  Effect.flatMap(stored(key, options), (entry) =>
    entry ? Effect.fromResult(Text.decode(entry.value, "text")) : Effect.undefined
  )

/** Deletes a key. The result's `deleted` field is false if the key did not exist. */
const remove = (
  key: Text.TextOrBytes,
  options?: WriteOptions
): Effect.Effect<KvDeleted, KvWriteFailure | Errors.KeyRefusal | Schema.SchemaError, KvStore> =>
  KvStore.use((store) => Effect.flatMap(bytesOf(key), (bytes) => store.delete(bytes, options)))

export { remove as delete }

/** The store, for a list or a count. */
const listed = Effect.map(KvStore, (store) => WithoutWaiters.of(store))

const pairOf = ({ key, value }: KeyedValue) =>
  Result.all([Text.decode(key, "key"), Text.decode(value, "text")] as const)

/** The options of {@link entries}. */
export interface EntriesOptions {
  /** Lists the keys in descending order. Default: false. */
  readonly reverse?: boolean | undefined
  /** Asks the node to leave each value empty. Default: false. */
  readonly keysOnly?: boolean | undefined
}

/** The errors of listing keys and values as text. */
type ListFailure = KvReadFailure | Errors.RangeRefusal | Malformed | Schema.SchemaError

/** Streams the keys of a prefix with options, as in `Kv.entries("event/", { reverse: true })`. */
export function entries(
  prefix: string | undefined,
  options: EntriesOptions | undefined
): Stream.Stream<readonly [key: string, value: string], ListFailure, KvStore>
/**
 * Streams the keys that begin with `prefix`, with their values, in byte order. Pages are read on demand, so a
 * key that is written during the scan may be missed. For only a few keys, use {@link page}.
 */
export function entries(
  prefix?: string
): Stream.Stream<readonly [key: string, value: string], ListFailure, KvStore>
export function entries(
  prefix = "",
  input?: EntriesOptions
): Stream.Stream<readonly [key: string, value: string], ListFailure, KvStore> {
  return Effect.all([listed, bytesOf(prefix, "prefix")]).pipe(
    Effect.map(([store, bytes]) => {
      const { keysOnly, reverse } = OptionArguments.of("entries", input, OptionArguments.entries)
      return KvPages.of(store, { _tag: "Prefix", prefix: bytes }, { keysOnly, reverse })
    }),
    Stream.unwrap,
    Stream.mapEffect((each) => Effect.fromResult(Result.all(each.entries.map(pairOf)))),
    Stream.flattenIterable
  )
}

/** Selects the keys that begin with `prefix` and lie in `[from, until)`. Both bounds are whole keys. */
export interface Bounds {
  /** Selects the keys that begin with this text or these bytes. */
  readonly prefix?: Text.TextOrBytes | undefined
  /** The lower bound, which is included. */
  readonly from?: Text.TextOrBytes | undefined
  /** The upper bound, which is excluded. */
  readonly until?: Text.TextOrBytes | undefined
}

/** The options of {@link page}. Without a bound, the list has every key. */
export interface PageOptions extends Bounds, KvPage.Options {}

/** The options of {@link count}. Without a bound, every key counts. */
export interface CountOptions extends Bounds, Pick<GetOptions, "stale"> {}

/** The options of {@link deleteRange}. A bound that is present must not be `undefined`. */
export interface DeleteRangeOptions extends Bounds {
  /** Allows an empty `prefix`, or no bound at all. Any other bound still applies. */
  readonly all?: boolean | undefined
}

const boundOf = (bound: Text.TextOrBytes | undefined, what: ByteArguments.Argument) =>
  bound === undefined
    ? Effect.undefined
    : Effect.map(bytesOf(bound, what), (bytes) => ByteArguments.of(bytes, what))

const boundsOf = ({ from, prefix, until }: Bounds) =>
  Effect.all({
    prefix: boundOf(prefix, "prefix"),
    from: boundOf(from, "bound `from`"),
    until: boundOf(until, "bound `until`")
  })

/**
 * Reads one page of a list. It takes and returns whole keys, and refuses an unknown option.
 *
 * @example
 * ```ts
 * const first = yield* Kv.page({ prefix: "event/", limit: 20, reverse: true })
 * const second = yield* Kv.page({ prefix: "event/", limit: 20, reverse: true, after: first.next })
 * ```
 */
export const page = (
  input: PageOptions
): Effect.Effect<KvPage.KvPage<Entry>, ListFailure, KvStore> =>
  Effect.gen(function* () {
    const options = OptionArguments.of("page", input, OptionArguments.page)
    const span = Span.of(yield* boundsOf(options))
    const decode = ({ key, ...entry }: KeyedValue) =>
      Result.flatMap(Text.decode(key, "key"), (text) => entryOf(text, entry))
    return yield* KvPage.read(yield* listed, { span, decode }, options)
  })

/** Counts keys, as in `Kv.count({ prefix: "orders/" })`. It reads every page, and is not atomic. */
export const count = (
  input?: CountOptions
): Effect.Effect<number, KvReadFailure | Errors.RangeRefusal | Schema.SchemaError, KvStore> =>
  Effect.gen(function* () {
    const options = OptionArguments.of("count", input, OptionArguments.count)
    const span = Span.of(yield* boundsOf(options))
    return (yield* KvRanges.count(yield* listed, { span, stale: options.stale === true })).count
  })

/** Where the history starts, and where a list of {@link pastChanges} ends. */
export type HistoryExtent = PastChanges.Extent

/** The options of {@link pastChanges}. Without `key` or a bound, the list covers every key. */
export interface PastChangesOptions extends Bounds {
  /** Selects one key, if it lies within the bounds. `undefined` is refused. */
  readonly key?: Text.TextOrBytes
  /** The first revision to list. By default, the list starts where the history does. */
  readonly revision?: Revision | undefined
  /** Receives the start of the history. It runs before the first change, or at the end of an empty list. */
  readonly onStart?: ((extent: HistoryExtent) => Effect.Effect<unknown>) | undefined
}

/**
 * Streams the changes that the history holds, oldest first, and ends at the current revision. Keys and values
 * are bytes, as in a watch. Like a watch, the call turns the history on.
 *
 * The stream fails with `Compacted` if the history lacks `revision`, or drops changes while you read them.
 *
 * @example
 * ```ts
 * const sets = yield* Stream.runCollect(Kv.pastChanges({ key: "password" }))
 * ```
 */
export const pastChanges = (
  input?: PastChangesOptions
): Stream.Stream<ChangeSet, PastChanges.Failure | Schema.SchemaError, KvStore | Watch> =>
  Effect.gen(function* () {
    const options = OptionArguments.of("pastChanges", input, OptionArguments.pastChanges)
    // A variable that was never set must not select the old values of every key.
    if ("key" in options && options.key === undefined)
      throw new TypeError("pastChanges: the option `key` is undefined; omit it to list every key")
    const key = yield* boundOf(options.key, "key")
    const refusal = key && keyRefusalOf(key)
    if (refusal !== undefined) return yield* refusal
    const span = Span.narrowed(Span.of(yield* boundsOf(options)), key)
    const onStart = (extent: HistoryExtent) => options.onStart?.(extent) ?? Effect.void
    return PastChanges.of({ span, from: options.revision, onStart })
  }).pipe(Stream.unwrap)

/**
 * Deletes a range, as in `Kv.deleteRange({ prefix: "orders/" })`. It is not atomic, and is safe to repeat.
 *
 * It fails with `KeysNotNamed` if a bound is `undefined`, is empty or does not begin with `prefix`, or if you
 * pass neither a bound nor `all`.
 */
export const deleteRange = (
  input: DeleteRangeOptions
): Effect.Effect<
  KvRanges.RangeDeleted,
  Effect.Error<TxnResult> | Errors.RangeRefusal | KvRanges.KeysNotNamed,
  KvStore
> =>
  Effect.gen(function* () {
    const options = OptionArguments.of("deleteRange", input, OptionArguments.deleteRange)
    const bounds = yield* boundsOf(options)
    yield* KvRanges.checkDeletion(options, bounds)
    return yield* KvRanges.remove(yield* KvStore, Span.of(bounds))
  })

/**
 * A list of compares or operations. An item can also be an Effect. A `KvValues` view builds its items as
 * Effects, which fail if the key or the value is invalid.
 */
type Parts<Part> = ReadonlyArray<Part | Effect.Effect<Part, Schema.SchemaError>>

/** An atomic transaction. Build its parts with `KvCompare` and `KvOperation`. */
export interface TxnOptions<Part = Operation> extends WriteOptions {
  /** If all compares hold, `onSuccess` runs. If not, `onFailure` runs. Each list has at most 128 items. */
  readonly compares?: Parts<Compare> | undefined
  /** The operations to run if all compares hold, or if there are no compares. Use each key only once. */
  readonly onSuccess?: Parts<Part> | undefined
  /** The operations to run if a compare fails. By default, nothing runs. */
  readonly onFailure?: Parts<Part> | undefined
}

type ListName = "compares" | "onSuccess" | "onFailure"

const resolve = <Part>(
  parts: Parts<Part> | undefined,
  list: ListName
): Effect.Effect<Array<Part>, Schema.SchemaError> =>
  Effect.forEach(ByteArguments.listOf(parts), (item, index) => {
    if (Predicate.isPromiseLike(item)) return refuseCall(list, index)
    if (!Effect.isEffect(item)) return Effect.succeed(item as Part)
    return Effect.tap(item as Effect.Effect<Part, Schema.SchemaError>, (part) =>
      OptionArguments.isPart(part) ? Effect.void : refuseCall(list, index)
    )
  })

/** The item has already run, so this error must not say that nothing was changed. */
function refuseCall(list: ListName, index: number): Effect.Effect<never> {
  const builders =
    list === "compares" ? "KvCompare or view.compare" : "KvOperation or view.operation"
  return Effect.die(
    new TypeError(
      `the transaction was not sent, because \`${list}[${index}]\` is a call of its own. That call ran outside the transaction, and may have written. Build the item with ${builders}`
    )
  )
}

/** The outcome of a transaction, which can also fail with `E`. */
type TxnResult<E = never> = Effect.Effect<
  KvTxn,
  | KvReadFailure
  | KvWriteFailure
  | Errors.TxnRefusal
  | Errors.TxnReadTooLarge
  | Schema.SchemaError
  | E,
  KvStore
>

/**
 * Runs a transaction atomically. A compare that fails is not an error, so check `succeeded`.
 *
 * @example
 * ```ts
 * const { succeeded } = yield* Kv.txn({
 *   compares: [KvCompare.missing("owner")],
 *   onSuccess: [KvOperation.put("owner", "ada")]
 * })
 * ```
 */
export function txn(input: TxnOptions): TxnResult
/** Runs a transaction in which a put has a `ttl` or an `expiresAt`. */
export function txn(input: TxnOptions<AnyOperation>): TxnResult<ExpiryFailure>
/** Runs a transaction atomically. The compiler uses this last signature if you pass `Kv.txn` as a value. */
export function txn(input: TxnOptions): TxnResult
export function txn(input: TxnOptions<AnyOperation>): TxnResult<ExpiryFailure> {
  return Effect.gen(function* () {
    const options = OptionArguments.ofTxn(input)
    return yield* ExpiringWrites.txn(yield* KvStore, {
      compares: yield* resolve(options.compares, "compares"),
      onSuccess: yield* resolve(options.onSuccess, "onSuccess"),
      onFailure: yield* resolve(options.onFailure, "onFailure"),
      session: options.session
    })
  })
}
