/**
 * Effect's `KeyValueStore` on Sealog. Entries are replicated and durable, and are sealed once encryption is
 * enabled. Effect's `toSchemaStore`, `Persistence` and `PersistedCache` work on this store unchanged.
 *
 * Entries are stored under a prefix in `KvStore`, with keys and strings in UTF-8. Entries outside the prefix,
 * and the keys of locks, are never changed or counted. A string always reads back unchanged. `modify` is a
 * compare-and-swap, so it never loses a concurrent write.
 *
 * Methods fail with a `KeyValueStoreError`, which does not include the key. The error's `cause` is the
 * `KvStore` failure. Pass it to `Failure.isOpen` to learn whether the write may have been applied.
 * Proof: `test/layers/library/values/SealogKeyValueStore.test.ts`.
 */
import * as Clock from "effect/Clock"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Option from "effect/Option"
import * as KeyValueStore from "effect/persistence/KeyValueStore"
import * as Result from "effect/Result"
import * as Stream from "effect/Stream"
import * as Limits from "../../../domain/Limits.ts"
import { KvStore } from "../../../services/store/KvStore.ts"
import * as OptionArguments from "../../base/calls/OptionArguments.ts"
import * as WithoutWaiters from "../../base/calls/WithoutWaiters.ts"
import * as CacheExpiry from "./CacheExpiry.ts"
import * as KeyText from "./KeyText.ts"
import * as KvModify from "./KvModify.ts"
import * as KvPages from "./KvPages.ts"
import * as KvRanges from "./KvRanges.ts"
import * as Text from "./Text.ts"

/** Says where the entries are stored, and whether expired entries are removed. */
export interface Options {
  /** The key prefix in `KvStore`, such as "cache/". `clear` removes every key with this prefix. */
  readonly prefix: string
  /** Whether to remove expired entries of Effect's `Persistence` in the background. Defaults to true. */
  readonly removeExpired?: boolean | undefined
}

/**
 * Provides Effect's `KeyValueStore`, which `Persistence` and `PersistedCache` can use too. After a
 * `KeyValueStoreError`, `Failure.isOpen(error.cause)` tells you whether the write may have been applied. The
 * layer is not memoized, so a program that runs several Sealog nodes gets a separate store for each.
 */
export const layer = (options: Options): Layer.Layer<KeyValueStore.KeyValueStore, never, KvStore> =>
  Layer.fresh(Layer.effect(KeyValueStore.KeyValueStore, make(OptionArguments.ofLayer(options))))

const make = Effect.fnUntraced(function* ({ prefix, removeExpired = true }: Options) {
  const store = makeStore(yield* KvStore, prefix)
  if (!removeExpired) return store
  const trackExpiry = yield* CacheExpiry.make(prefix)
  const set: typeof store.set = Effect.fnUntraced(function* (key, value) {
    const setAtMillis = yield* Clock.currentTimeMillis
    yield* store.set(key, value)
    if (typeof value === "string") yield* trackExpiry(key, value, setAtMillis)
  })
  return { ...store, set }
})

type Store = KvStore["Service"]
type Bytes = Uint8Array

/** Wraps any failure in a `KeyValueStoreError` that names the method. */
const withStoreError =
  (method: string) =>
  <A, E extends { readonly message: string }, R>(
    effect: Effect.Effect<A, E, R>
  ): Effect.Effect<A, KeyValueStore.KeyValueStoreError, R> =>
    Effect.mapError(
      effect,
      (cause) => new KeyValueStore.KeyValueStoreError({ method, message: cause.message, cause })
    )

const encodeValue = (value: string | Bytes) =>
  typeof value === "string"
    ? Effect.suspend(() => Effect.fromResult(Text.encode(value, "value")))
    : Effect.succeed(value)

const textOf = (bytes: Bytes) => Effect.fromResult(Text.decode(bytes, "text"))

function makeStore(store: Store, prefix: string): KeyValueStore.KeyValueStore {
  const keys = KeyText.make(prefix)
  const keyOf = (key: string) => Effect.suspend(() => Effect.fromResult(keys.encode(key)))
  const withKey = <A>(method: string, key: string, use: (key: Bytes) => Effect.Effect<A, Error>) =>
    withStoreError(method)(Effect.flatMap(keyOf(key), use))
  const stored = (key: Bytes) => Effect.map(store.get(key), (entry) => entry?.value)
  const storedText = (key: Bytes) =>
    Effect.flatMap(stored(key), (value) => (value ? textOf(value) : Effect.undefined))
  const removeAll = (keyPrefix: Bytes) =>
    Effect.asVoid(KvRanges.remove(store, { _tag: "Prefix", prefix: keyPrefix }))
  const span = { _tag: "Prefix", prefix: keys.prefix } as const
  const listKeys = (limit: number) =>
    KvPages.of(WithoutWaiters.of(store), span, { limit, keysOnly: true }).pipe(
      Stream.map(({ entries }) => entries.map(({ key }) => key)),
      Stream.flattenIterable
    )

  return KeyValueStore.make({
    get: (key) => withKey("get", key, storedText),
    getUint8Array: (key) => withKey("getUint8Array", key, stored),
    has: (key) => withKey("has", key, (bytes) => Effect.map(stored(bytes), Boolean)),
    set: (key, value) =>
      Effect.all([keyOf(key), encodeValue(value)]).pipe(
        Effect.flatMap(([bytes, valueBytes]) => store.put(bytes, valueBytes)),
        Effect.asVoid,
        withStoreError("set")
      ),
    remove: (key) => withKey("remove", key, (bytes) => Effect.asVoid(store.delete(bytes))),
    modify: (key, change) =>
      withKey("modify", key, (bytes) => modify(store, bytes, textOf, change)),
    modifyUint8Array: (key, change) =>
      withKey("modifyUint8Array", key, (bytes) => modify(store, bytes, Effect.succeed, change)),
    clear: withStoreError("clear")(removeAll(keys.prefix)),
    clearPrefix: (keyPrefix) => withKey("clearPrefix", keyPrefix, removeAll),
    size: withStoreError("size")(Stream.runCount(listKeys(Limits.rangeEntriesMax))),
    isEmpty: withStoreError("isEmpty")(Effect.map(Stream.runHead(listKeys(1)), Option.isNone)),
    keys: Stream.runCollect(listKeys(Limits.rangeEntriesMax)).pipe(
      Effect.flatMap((all) => Effect.fromResult(Result.all(all.map(keys.decode)))),
      withStoreError("keys")
    )
  })
}

/** Updates a value by compare-and-swap. After a conflict, calls `change` again with the newer value. */
const modify = <A extends string | Bytes, E>(
  store: Store,
  key: Bytes,
  read: (bytes: Bytes) => Effect.Effect<A, E>,
  change: (value: A) => A
) =>
  KvModify.run(
    store,
    { key },
    Effect.fnUntraced(function* (entry) {
      if (entry === undefined) return undefined
      const result = change(yield* read(entry.value))
      return { bytes: yield* encodeValue(result), result }
    })
  )
