/**
 * Effect's `KeyValueStore` on Sealog: replicated, durable, and sealed once encryption is on. What Effect
 * builds on it works unchanged: `toSchemaStore`, `Persistence`, `PersistedCache`.
 *
 * It keeps its entries under a prefix of `KvStore`, keys and texts in UTF-8. `modify` compares and writes
 * at once, so no write of another caller is lost. A failure is `KeyValueStoreError`, its cause the failure
 * of `KvStore`, for `Failure.isOpen` and the like; none names a key. What must never happen: an entry
 * beside the prefix that is changed or counted; a text that comes back as another one. Proof:
 * `test/layers/program/SealogKeyValueStore.test.ts`.
 */
import * as Clock from "effect/Clock"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as KeyValueStore from "effect/persistence/KeyValueStore"
import * as Result from "effect/Result"
import * as Limits from "../../domain/Limits.ts"
import type { StoredValue } from "../../domain/machine/ValueStore.ts"
import { KvStore } from "../../services/requests/KvStore.ts"
import * as CacheExpiry from "./CacheExpiry.ts"
import * as KeyText from "./KeyText.ts"
import * as Text from "./Text.ts"

export interface Options {
  /** What its keys begin with in `KvStore`: "cache/". `clear` removes whatever is there. */
  readonly prefix: string
  /** Whether the expired entries of Effect's `Persistence` are removed in the background; true by default. */
  readonly removeExpired?: boolean | undefined
}

/**
 * Over two nodes one such layer is two stores: a layer is built once in a program otherwise, and the second
 * node would be given the entries of the first.
 */
export const layer = (options: Options): Layer.Layer<KeyValueStore.KeyValueStore, never, KvStore> =>
  Layer.fresh(Layer.effect(KeyValueStore.KeyValueStore, make(options)))

const make = Effect.fnUntraced(function* ({ prefix, removeExpired = true }: Options) {
  const store = over(yield* KvStore, prefix)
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

/** Says of any failure by which method it came. */
const failing =
  (method: string) =>
  <A, E extends { readonly message: string }, R>(
    effect: Effect.Effect<A, E, R>
  ): Effect.Effect<A, KeyValueStore.KeyValueStoreError, R> =>
    Effect.mapError(
      effect,
      (cause) => new KeyValueStore.KeyValueStoreError({ method, message: cause.message, cause })
    )

const encoded = (value: string | Bytes) =>
  typeof value === "string"
    ? Effect.suspend(() => Effect.fromResult(Text.encode(value)))
    : Effect.succeed(value)

const textOf = (bytes: Bytes) => Effect.fromResult(Text.decode(bytes, "text"))

function over(store: Store, prefix: string): KeyValueStore.KeyValueStore {
  const keys = KeyText.make(prefix)
  const keyOf = (key: string) => Effect.suspend(() => Effect.fromResult(keys.encode(key)))
  const found = (key: string) => Effect.flatMap(keyOf(key), (bytes) => store.get(bytes))
  const removeAll = (begin: Bytes) => forEachPage(store, begin, (page) => removeKeys(store, page))

  return KeyValueStore.make({
    get: (key) =>
      found(key).pipe(
        Effect.flatMap((stored) =>
          stored === undefined ? Effect.undefined : textOf(stored.value)
        ),
        failing("get")
      ),
    getUint8Array: (key) =>
      found(key).pipe(
        Effect.map((stored) => stored?.value),
        failing("getUint8Array")
      ),
    has: (key) =>
      found(key).pipe(
        Effect.map((stored) => stored !== undefined),
        failing("has")
      ),
    set: (key, value) =>
      Effect.all([keyOf(key), encoded(value)]).pipe(
        Effect.flatMap(([bytes, given]) => store.put(bytes, given)),
        Effect.asVoid,
        failing("set")
      ),
    remove: (key) =>
      keyOf(key).pipe(
        Effect.flatMap((bytes) => store.delete(bytes)),
        Effect.asVoid,
        failing("remove")
      ),
    modify: (key, change) =>
      keyOf(key).pipe(
        Effect.flatMap((bytes) => modify(store, bytes, textOf, change)),
        failing("modify")
      ),
    modifyUint8Array: (key, change) =>
      keyOf(key).pipe(
        Effect.flatMap((bytes) => modify(store, bytes, Effect.succeed, change)),
        failing("modifyUint8Array")
      ),
    clear: failing("clear")(removeAll(keys.prefix)),
    clearPrefix: (begin) => keyOf(begin).pipe(Effect.flatMap(removeAll), failing("clearPrefix")),
    size: failing("size")(Effect.map(keysBehind(store, keys.prefix), ({ length }) => length)),
    isEmpty: store.range({ span: { _tag: "Prefix", prefix: keys.prefix }, limit: 1 }).pipe(
      Effect.map(({ entries }) => entries.length === 0),
      failing("isEmpty")
    ),
    keys: keysBehind(store, keys.prefix).pipe(
      Effect.flatMap((all) => Effect.fromResult(Result.all(all.map(keys.decode)))),
      failing("keys")
    )
  })
}

/** Writes only over what `change` was given; if another writer was first, it is given that. */
const modify = Effect.fnUntraced(function* <A extends string | Bytes, E>(
  store: Store,
  key: Bytes,
  read: (bytes: Bytes) => Effect.Effect<A, E>,
  change: (value: A) => A
) {
  let stored: StoredValue | undefined = yield* store.get(key)
  while (stored !== undefined) {
    const changed = change(yield* read(stored.value))
    const { revision } = stored
    const { results, succeeded } = yield* store.txn({
      compares: [{ _tag: "Revision", key, operator: "equal", revision }],
      onSuccess: [{ _tag: "Put", key, value: yield* encoded(changed) }],
      onFailure: [{ _tag: "Get", key }]
    })
    if (succeeded) return changed
    const [now] = results
    stored = now?._tag === "Found" ? now.found : undefined
  }
  return undefined
})

/** Goes through the entries whose keys begin so. What is written meanwhile may be among them or not. */
const forEachPage = Effect.fnUntraced(function* <E>(
  store: Store,
  prefix: Bytes,
  visit: (keys: ReadonlyArray<Bytes>) => Effect.Effect<void, E>
) {
  let continuation: Bytes | undefined
  do {
    const span = { _tag: "Prefix", prefix } as const
    const page = yield* store.range({ span, limit: Limits.rangeEntriesMax, continuation })
    yield* visit(page.entries.map(({ key }) => key))
    continuation = page.continuation
  } while (continuation !== undefined)
})

const keysBehind = (store: Store, prefix: Bytes) =>
  Effect.suspend(() => {
    const pages: Array<ReadonlyArray<Bytes>> = []
    const keep = (page: ReadonlyArray<Bytes>) => Effect.sync(() => void pages.push(page))
    return Effect.map(forEachPage(store, prefix, keep), () => pages.flat())
  })

/** As many in one request as a transaction may have. */
const removeKeys = (store: Store, keys: ReadonlyArray<Bytes>) => {
  const size = Limits.transactionOperationsMax
  const starts = Array.from({ length: Math.ceil(keys.length / size) }, (_, at) => at * size)
  const removed = (start: number) => {
    const onSuccess = keys
      .slice(start, start + size)
      .map((key) => ({ _tag: "Delete", key }) as const)
    return store.txn({ compares: [], onSuccess, onFailure: [] })
  }
  return Effect.forEach(starts, removed, { discard: true })
}
