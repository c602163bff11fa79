/**
 * A typed view of `KvStore`: values of one schema under one prefix, with text keys.
 *
 * Values are stored as UTF-8 JSON (`RecordBytes`), so any client of the store can read them. The view works
 * with any `KvStore` layer. `put` first checks that the encoded value can be decoded, so every acknowledged
 * value can be read back. Proof: `test/layers/library/values/KvValues.test.ts`,
 * `KvValuesModify.test.ts`, `KvValuesChanges.test.ts`, `KvPage.test.ts`, `KvRanges.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Result from "effect/Result"
import type * as Schema from "effect/Schema"
import * as Stream from "effect/Stream"
import type { Malformed } from "../../../domain/base/bytes/Errors.ts"
import type { LeaseId, Revision } from "../../../domain/Ids.ts"
import type {
  KeyRefusal,
  PutRefusal,
  RangeRefusal,
  TxnReadTooLarge,
  TxnRefusal
} from "../../../domain/store/kv/Errors.ts"
import * as Span from "../../../domain/store/kv/Span.ts"
import type { AnyOperation, Compare, Operation } from "../../../domain/store/kv/Txn.ts"
import * as WaiterKey from "../../../domain/store/lease/WaiterKey.ts"
import type { KeyedValue, StoredValue } from "../../../domain/store/machine/ValueStore.ts"
import type { KvDeleted, KvPut } from "../../../services/store/Answers.ts"
import type { ExpiryFailure } from "../../../services/store/KvStore.ts"
import {
  type KvReadFailure,
  KvStore,
  type KvWriteFailure,
  type PutOptions,
  type WriteOptions
} from "../../../services/store/KvStore.ts"
import type { Watch, WatchFailure } from "../../../services/store/Watch.ts"
import type { Argument } from "../../base/calls/ByteArguments.ts"
import * as ExpiringWrites from "../../base/calls/ExpiringWrites.ts"
import * as OptionArguments from "../../base/calls/OptionArguments.ts"
import * as WithoutWaiters from "../../base/calls/WithoutWaiters.ts"
import * as KeyText from "./KeyText.ts"
import * as KvFollowing from "./KvFollowing.ts"
import * as KvModify from "./KvModify.ts"
import * as KvPage from "./KvPage.ts"
import * as KvPages from "./KvPages.ts"
import { KvCompare, KvOperation } from "./KvParts.ts"
import * as KvRanges from "./KvRanges.ts"
import * as RecordBytes from "./RecordBytes.ts"
import * as SchemaBytes from "./SchemaBytes.ts"
import * as Text from "./Text.ts"
import type { FieldOwnerUnclear } from "./UnknownFields.ts"

/** Describes a view: where its values are stored, and what they look like. */
export interface Options<A> {
  /** The key prefix, such as "user/". */
  readonly prefix: string
  /** The schema of the values. They are stored as JSON, so any client can read them. */
  readonly value: SchemaBytes.StorableSchema<A>
}

/**
 * The basic methods of a {@link View}.
 *
 * `SchemaError` means that the value does not match the schema, or that the key contains a lone surrogate. In
 * both cases nothing was proposed. `Malformed` means that the stored bytes do not match the schema.
 */
export interface KvValues<A> {
  /** Returns the value, or `undefined` if the key does not exist. */
  readonly get: (
    key: string,
    options?: {
      /** Reads the node's own applied state, which may lag behind the cluster. Default: false. */
      readonly stale?: boolean | undefined
      /** Makes `find` return `lease: null` for a key without a lease. Default: false. */
      readonly withExpiry?: boolean | undefined
    }
  ) => Effect.Effect<A | undefined, KvReadFailure | KeyRefusal | Malformed | Schema.SchemaError>
  /**
   * Stores a value, and returns the revision of this write. The call fails without writing if the schema
   * cannot decode the value's encoded form.
   */
  readonly put: (
    key: string,
    value: A,
    options?: PutOptions
  ) => Effect.Effect<KvPut, KvWriteFailure | PutRefusal | Schema.SchemaError>
  /** Deletes a key. The result's `deleted` field is false if the key did not exist. */
  readonly delete: (
    key: string,
    options?: WriteOptions
  ) => Effect.Effect<KvDeleted, KvWriteFailure | KeyRefusal | Schema.SchemaError>
  /** Streams all entries in ascending byte order of their keys. Pages are read on demand. */
  readonly list: Stream.Stream<
    readonly [key: string, value: A],
    KvReadFailure | RangeRefusal | Malformed
  >
}

/** A value with its key and revisions. Pass it to `KvCompare.unchanged`. */
export interface Entry<A> extends Pick<StoredValue, "expiresAt" | "lease"> {
  /** The prefix of the view. The stored key is `prefix + key`. */
  readonly prefix: string
  /** The key without the prefix. */
  readonly key: string
  /** The value, decoded with the view's schema. */
  readonly value: A
  /** The revision of the key's last write. */
  readonly revision: Revision
  /** The revision of the write that created the key. */
  readonly createRevision: Revision
}

/** An event of {@link View.changes}. `Listed` occurs once, after the entries that already existed. */
export type Change<A> =
  | ({ readonly _tag: "Put" } & Entry<A>)
  | { readonly _tag: "Delete"; readonly key: string; readonly revision: Revision }
  | { readonly _tag: "Listed" }

/** The option that attaches a key to a lease when the key is written. */
export interface LeaseOptions {
  /** The key is removed when this lease ends. A put without `lease` detaches the key from its lease. */
  readonly lease?: LeaseId | undefined
}

/** The options of `modify` and `upsert` that set a key's lifetime. By default, the key keeps it. */
export type ModifyExpiryOptions =
  | ExpiringWrites.ExpiryOptions
  | (LeaseOptions & {
      /** If false, the key becomes permanent. If true, another lifetime applies only to a new key. */
      readonly keepExpiry: boolean | undefined
    })

/** The option of `modify` and `upsert` for a change that replaces objects within the record. */
export interface NewObjectsOptions {
  /**
   * Declares that each object that `change` builds is new, unless it is a copy by `{ ...object }`, or has the
   * `id` or the content of a stored object. The objects that it replaces lose the fields that the schema does
   * not know. Default: false, so that such a change fails with `FieldOwnerUnclear`.
   */
  readonly newObjects?: boolean | undefined
}

/** The errors of `modify` and `upsert`. `KeyContended` means that 256 attempts in a row had a conflict. */
export type ModifyFailure =
  | KvReadFailure
  | KvWriteFailure
  | TxnRefusal
  | TxnReadTooLarge
  | ExpiryFailure
  | KvModify.KeyContended
  | FieldOwnerUnclear
  | Malformed
  | Schema.SchemaError

/** Typed access to the values of one schema under one prefix. Call {@link make} to create a view. */
export interface View<A> extends KvValues<A> {
  /** Stores a value, and returns the revision of this write. With `ttl` or `expiresAt`, the key expires. */
  readonly put: ((
    key: string,
    value: A,
    options: ExpiringWrites.ExpiryOptions & WriteOptions
  ) => Effect.Effect<KvPut, KvWriteFailure | PutRefusal | Schema.SchemaError | ExpiryFailure>) &
    KvValues<A>["put"]
  /** Like `get`, but also returns the revisions, and the key's deadline or lease. */
  readonly find: (
    ...args: Parameters<KvValues<A>["get"]>
  ) => Effect.Effect<Entry<A> | undefined, Effect.Error<ReturnType<KvValues<A>["get"]>>>
  /**
   * Replaces a value with the result of `change`, and returns the new value. Returns `undefined` if the key
   * does not exist. If another writer changes the key first, `change` runs again with the newer value. To
   * cancel the update, make `change` return an Effect that fails. `change` must not call `modify` or
   * `upsert`, because a nested call could wait forever for the outer call. An `async` function fails with
   * `SchemaError`, so return `Effect.promise(…)` instead.
   *
   * The key's lifetime is kept, and so are stored fields that the schema does not know. The call fails
   * with `FieldOwnerUnclear` if it cannot tell which object owns such a field. The result is the value that a
   * read returns.
   */
  readonly modify: <E = never, R = never>(
    key: string,
    change: (value: A) => A | Effect.Effect<A, E, R>,
    options?: (LeaseOptions | ModifyExpiryOptions) & NewObjectsOptions
  ) => Effect.Effect<A | undefined, NoInfer<E> | ModifyFailure, NoInfer<R>>
  /** Like `modify`, but creates the key if it is missing. In that case, `change` receives `undefined`. */
  readonly upsert: <E = never, R = never>(
    key: string,
    change: (value: A | undefined) => A | Effect.Effect<A, E, R>,
    options?: (LeaseOptions | ModifyExpiryOptions) & NewObjectsOptions
  ) => Effect.Effect<A, NoInfer<E> | ModifyFailure, NoInfer<R>>
  /**
   * Streams a `Put` event for each existing entry, then one `Listed` event, and then every later change. No
   * change is missed or repeated. If the stream fails, run it again. The new stream starts again with all
   * existing entries, and does not report what was deleted meanwhile, so begin each run with an empty copy.
   */
  readonly changes: () => Stream.Stream<
    Change<A>,
    KvReadFailure | RangeRefusal | WatchFailure | Malformed,
    Watch
  >
  /** Conditions for `Kv.txn`. For a key that you have read, use `KvCompare.unchanged(entry)`. */
  readonly compare: {
    /** Holds if the key exists. */
    readonly exists: (key: string) => Effect.Effect<Compare, Schema.SchemaError>
    /** Holds if the key does not exist. */
    readonly missing: (key: string) => Effect.Effect<Compare, Schema.SchemaError>
  }
  /** Operations for `Kv.txn`. They write nothing by themselves. */
  readonly operation: {
    /** Stores a value. Fails with `SchemaError` if the value does not match the schema. */
    readonly put: ((
      key: string,
      value: A,
      options: ExpiringWrites.ExpiryOptions
    ) => Effect.Effect<AnyOperation, Schema.SchemaError>) &
      ((
        key: string,
        value: A,
        options?: LeaseOptions
      ) => Effect.Effect<Operation, Schema.SchemaError>)
    /** Deletes a key. A missing key is not an error. */
    readonly delete: (key: string) => Effect.Effect<Operation, Schema.SchemaError>
  }
}

/** The schema of the keys that a view with this prefix accepts. Use it to check the input of a request. */
export const keySchema: (prefix: string) => Schema.Codec<string> = KeyText.schemaOf

/**
 * Creates a typed view of the keys under one prefix. This call does not access the store.
 *
 * @example
 * ```ts
 * const visits = yield* KvValues.make({ prefix: "visits/", value: Schema.Int })
 * yield* visits.upsert("home", (count = 0) => count + 1)
 * ```
 */
export const make = <A>(options: Options<A>): Effect.Effect<View<A>, never, KvStore> =>
  Effect.map(KvStore, (store) => {
    const codec = codecOf(OptionArguments.of("a view", options, OptionArguments.view))
    const records: Records<A> = {
      codec,
      range: WithoutWaiters.of(store).range,
      txn: (txn) => store.txn(txn)
    }
    return { ...readsOf(store, codec), ...writesOf(store, codec), [recordsKey]: records }
  })

/** Selects the keys that begin with `prefix` and lie in `[from, until)`. All three omit the view's prefix. */
export interface Bounds {
  /** Selects the keys of the view that begin with this text. */
  readonly prefix?: string | undefined
  /** The lower bound, which is included. */
  readonly from?: string | undefined
  /** The upper bound, which is excluded. */
  readonly until?: string | undefined
}

/** The options of {@link page}. Without a bound, the list has every key of the view. */
export interface PageOptions extends Bounds, KvPage.Options {}

/** The options of {@link count}. Without a bound, every key of the view counts. */
export interface CountOptions extends Bounds, Pick<KvPage.Options, "stale"> {}

/** The options of {@link deleteRange}. A bound that is present must not be `undefined` or empty. */
export interface DeleteRangeOptions extends Bounds {
  /** Allows a call without a bound, which deletes every record of the view. */
  readonly all?: boolean | undefined
}

/**
 * Reads one page of a view, as in `KvValues.page(orders, { from: "2026-01", limit: 20 })`. Keys and bounds
 * omit the view's prefix. Like `list`, it skips the keys of locks.
 */
export const page = <A>(
  view: KvValues<A>,
  input: PageOptions
): Effect.Effect<
  KvPage.KvPage<Entry<A>>,
  KvReadFailure | RangeRefusal | Malformed | Schema.SchemaError
> =>
  Effect.gen(function* () {
    const { codec, ...store } = recordsOf(view)
    const options = OptionArguments.of("page", input, OptionArguments.page)
    const span = spanOf(codec, yield* boundsOf(options))
    const decode = (entry: KeyedValue) =>
      Result.flatMap(codec.decodeKey(entry.key), (key) => codec.decodeEntry(key, entry))
    return yield* KvPage.read(store, { span, prefix: codec.span.prefix, decode }, options)
  })

/** Counts the records of a view, without the keys of locks. It reads every page, and is not atomic. */
export const count = <A>(
  view: KvValues<A>,
  input?: CountOptions
): Effect.Effect<number, KvReadFailure | RangeRefusal | Schema.SchemaError> =>
  Effect.gen(function* () {
    const { codec, ...store } = recordsOf(view)
    const options = OptionArguments.of("count", input, OptionArguments.viewCount)
    const span = spanOf(codec, yield* boundsOf(options))
    return (yield* KvRanges.count(store, { span, stale: options.stale === true })).count
  })

/**
 * Deletes records, as in `KvValues.deleteRange(orders, { until: "2026-01" })`, and spares the keys of locks.
 * It is not atomic, and is safe to repeat.
 *
 * It fails with `KeysNotNamed` if a bound is `undefined`, is empty, repeats the view's prefix or does not
 * begin with the option `prefix`, or if you pass neither a bound nor `all`.
 */
export const deleteRange = <A>(
  view: KvValues<A>,
  input: DeleteRangeOptions
): Effect.Effect<
  KvRanges.RangeDeleted,
  | KvReadFailure
  | KvWriteFailure
  | RangeRefusal
  | TxnRefusal
  | TxnReadTooLarge
  | KvRanges.KeysNotNamed
  | Schema.SchemaError
> =>
  Effect.gen(function* () {
    const { codec, ...store } = recordsOf(view)
    const options = OptionArguments.of("deleteRange", input, OptionArguments.viewDeleteRange)
    const bounds = yield* boundsOf({
      prefix: options.prefix || undefined,
      from: options.from || undefined,
      until: options.until || undefined
    })
    yield* KvRanges.checkDeletion(options, bounds, codec.span.prefix)
    return yield* KvRanges.remove(store, spanOf(codec, bounds))
  })

/** The store of a view, without the keys of locks. */
interface Records<A> extends Pick<KvStore["Service"], "range" | "txn"> {
  readonly codec: Codec<A>
}

/**
 * `View` omits this field, because programs implement that interface. A copy of a view keeps the field. The
 * symbol is global, because a bundler or a hot reload can load this module twice.
 */
const recordsKey = Symbol.for("sealog/KvValues/records")

function recordsOf<A>(view: KvValues<A> & { readonly [recordsKey]?: Records<A> }): Records<A> {
  const records = view?.[recordsKey]
  if (records !== undefined) return records
  throw OptionArguments.refusal("the first argument must be a view from `KvValues.make`")
}

function boundsOf({ from, prefix, until }: Bounds): Effect.Effect<Span.Bounds, Schema.SchemaError> {
  const encode = (bound: string | undefined, what: Argument) =>
    bound === undefined ? Effect.undefined : Effect.fromResult(Text.encode(bound, what))
  return Effect.all({
    prefix: encode(prefix, "prefix"),
    from: encode(from, "bound `from`"),
    until: encode(until, "bound `until`")
  })
}

/** Puts the view's prefix before each bound. An empty bound excludes no key of the view. */
function spanOf<A>({ span }: Codec<A>, { from, prefix, until }: Span.Bounds): Span.Span {
  const whole = (bound: Uint8Array | undefined) =>
    bound?.length ? Buffer.concat([span.prefix, bound]) : undefined
  return Span.of({ prefix: whole(prefix) ?? span.prefix, from: whole(from), until: whole(until) })
}

type Codec<A> = ReturnType<typeof codecOf<A>>

function codecOf<A>({ prefix, value: schema }: Options<A>) {
  SchemaBytes.requireSchemas({ value: schema })
  const values = RecordBytes.make(schema, `value under ${prefix}`)
  const keys = KeyText.make(prefix)
  return {
    span: { _tag: "Prefix", prefix: keys.prefix } as const,
    encodeKey: (key: string) => Effect.suspend(() => Effect.fromResult(keys.encode(key))),
    encodeValue: (value: A) => Effect.suspend(() => Effect.fromResult(values.encode(value))),
    modifyValue: <E, R>(
      key: string,
      bytes: Uint8Array,
      change: (value: A) => Effect.Effect<A, E, R>,
      newObjects: boolean
    ) => values.modify({ key: prefix + key, bytes }, change, { newObjects }),
    decodeKey: keys.decode,
    decodeEntry: (
      key: string,
      { createRevision, expiresAt, lease, revision, value: bytes }: StoredValue
    ) =>
      Result.map(
        values.decode(bytes, prefix + key),
        (value): Entry<A> => ({
          prefix,
          key,
          value,
          revision,
          createRevision,
          ...(lease !== undefined && { lease }),
          ...(expiresAt !== undefined && { expiresAt })
        })
      )
  }
}

function readsOf<A>(
  store: KvStore["Service"],
  { decodeEntry, decodeKey, encodeKey, span }: Codec<A>
): Pick<View<A>, "changes" | "find" | "get" | "list"> {
  const findBy =
    (read: typeof ExpiringWrites.find): View<A>["find"] =>
    (key, options) =>
      encodeKey(key).pipe(
        Effect.flatMap((bytes) => read(store, bytes, options)),
        Effect.flatMap((entry) =>
          entry === undefined ? Effect.undefined : Effect.fromResult(decodeEntry(key, entry))
        )
      )
  const findBare = findBy((store, key, options) => store.get(key, options))
  const pairOf = (entry: StoredValue & { readonly key: Uint8Array }) =>
    Result.flatMap(decodeKey(entry.key), (key) =>
      Result.map(decodeEntry(key, entry), ({ value }) => [key, value] as const)
    )
  const changeOf = (event: KvFollowing.Event): Result.Result<Change<A>, Malformed> =>
    event._tag === "Listed"
      ? Result.succeed(event)
      : Result.flatMap(
          decodeKey(event.key),
          (key): Result.Result<Change<A>, Malformed> =>
            event._tag === "Delete"
              ? Result.succeed({ ...event, key })
              : Result.map(decodeEntry(key, event), (entry) => ({ _tag: "Put", ...entry }))
        )
  return {
    find: findBy(ExpiringWrites.find),
    get: (key, options) => Effect.map(findBare(key, options), (entry) => entry?.value),
    list: KvPages.of(store, span).pipe(
      Stream.map(({ entries }) => entries.filter(({ key }) => !WaiterKey.isMarked(key))),
      Stream.mapEffect((entries) => Effect.fromResult(Result.all(entries.map(pairOf)))),
      Stream.flattenIterable
    ),
    changes: () =>
      Stream.suspend(() =>
        KvFollowing.of(store, span).pipe(
          Stream.filter((event) => event._tag === "Listed" || !WaiterKey.isMarked(event.key)),
          Stream.mapEffect((event) => Effect.fromResult(changeOf(event)))
        )
      )
  }
}

function writesOf<A>(
  store: KvStore["Service"],
  { encodeKey, encodeValue, modifyValue }: Codec<A>
): Omit<View<A>, "changes" | "find" | "get" | "list"> {
  const encodePair = (key: string, value: A) =>
    Effect.all([encodeKey(key), Effect.map(encodeValue(value), ({ bytes }) => bytes)])
  const effectOf = <E, R>(next: A | Effect.Effect<A, E, R>) =>
    (Effect.isEffect(next) ? next : Effect.succeed(next)) as Effect.Effect<A, E, R>
  /**
   * Implements `modify` and `upsert`. `upsert` passes `create`, which supplies the value for a missing key.
   */
  const replace = <E, R>(
    key: string,
    change: (value: A) => A | Effect.Effect<A, E, R>,
    options: KvModify.Options | undefined,
    create?: () => A | Effect.Effect<A, E, R>
  ) =>
    Effect.flatMap(encodeKey(key), (bytes) => {
      const rules = create ? OptionArguments.upsert : OptionArguments.modify
      const call = { ...OptionArguments.of("an update", options, rules), key: bytes }
      const newObjects = OptionArguments.switchOf(call, "newObjects")
      return KvModify.run<A, E | RecordBytes.ModifyFailure, R>(store, call, (entry) => {
        if (entry !== undefined)
          return modifyValue(key, entry.value, (value) => effectOf(change(value)), newObjects)
        return create ? Effect.flatMap(effectOf(create()), encodeValue) : Effect.undefined
      })
    })
  const put = (key: string, value: A, options?: PutOptions) =>
    Effect.flatMap(encodePair(key, value), (pair) => ExpiringWrites.put(store, pair, options))
  type Update = (
    key: string,
    change: (value?: A) => A,
    options?: KvModify.Options
  ) => Effect.Effect<unknown, unknown>
  const modify: Update = (key, change, options) => replace(key, change, options)
  const upsert: Update = (key, change, options) =>
    replace(key, change, options, () => change(undefined))
  return {
    // The cast selects the overloads: only a put with an expiry can fail with `ExpiryFailure`.
    put: put as View<A>["put"],
    modify: modify as View<A>["modify"],
    upsert: upsert as View<A>["upsert"],
    delete: (key, options) =>
      Effect.flatMap(encodeKey(key), (bytes) => store.delete(bytes, options)),
    compare: {
      exists: (key) => Effect.map(encodeKey(key), KvCompare.exists),
      missing: (key) => Effect.map(encodeKey(key), KvCompare.missing)
    },
    operation: {
      put: (key: string, value: A, options?: ExpiringWrites.LifetimeOptions) =>
        Effect.map(encodePair(key, value), (pair) => KvOperation.put(...pair, options)),
      delete: (key) => Effect.map(encodeKey(key), KvOperation.delete)
    }
  }
}
