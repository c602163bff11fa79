/**
 * A typed view of `KvStore`: values of one schema under one prefix, with text keys.
 *
 * Values are stored as UTF-8 JSON (`SchemaBytes`), so any client of the store can read them. The view works
 * with any `KvStore` layer. `put` first checks that the encoded value can be decoded, so every acknowledged
 * value can be read back. Proof: `test/layers/program/KvValues.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Option from "effect/Option"
import * as Result from "effect/Result"
import type * as Schema from "effect/Schema"
import * as Stream from "effect/Stream"
import type { Malformed } from "../../domain/bytes/Errors.ts"
import type { KeyRefusal, PutRefusal, RangeRefusal } from "../../domain/kv/Errors.ts"
import type { KvDeleted, KvPut } from "../../services/requests/Answers.ts"
import {
  type KvReadFailure,
  KvStore,
  type KvWriteFailure,
  type WriteOptions
} from "../../services/requests/KvStore.ts"
import * as KeyText from "./KeyText.ts"
import * as SchemaBytes from "./SchemaBytes.ts"

export interface Options<A> {
  /** The key prefix, such as "user/". */
  readonly prefix: string
  readonly value: SchemaBytes.StorableSchema<A>
}

/**
 * `SchemaError` means that the value does not match the schema, or that the key contains a lone surrogate. In
 * both cases nothing was proposed. `Malformed` means that the stored bytes do not match the schema.
 */
export interface KvValues<A> {
  readonly get: (
    key: string,
    options?: { readonly stale?: boolean | undefined }
  ) => Effect.Effect<A | undefined, KvReadFailure | KeyRefusal | Malformed | Schema.SchemaError>
  readonly put: (
    key: string,
    value: A,
    options?: WriteOptions
  ) => Effect.Effect<KvPut, KvWriteFailure | PutRefusal | Schema.SchemaError>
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

const pageEntries = 1_000

export const make = <A>(options: Options<A>): Effect.Effect<KvValues<A>, never, KvStore> =>
  Effect.map(KvStore, (store) => makeView(store, options))

function makeView<A>(store: KvStore["Service"], { prefix, value }: Options<A>): KvValues<A> {
  const values = SchemaBytes.make(value, `value behind ${prefix}`)
  const keys = KeyText.make(prefix)
  const keyOf = (key: string) => Effect.suspend(() => Effect.fromResult(keys.encode(key)))
  const span = { _tag: "Prefix", prefix: keys.prefix } as const

  const readPage = (continuation: Uint8Array | undefined) =>
    Effect.flatMap(
      store.range({ span, limit: pageEntries, continuation }),
      ({ continuation: next, entries }) => {
        const decodedEntries = entries.map((entry) =>
          Result.flatMap(keys.decode(entry.key), (key) =>
            Result.map(values.decode(entry.value, prefix + key), (value) => [key, value] as const)
          )
        )
        return Effect.map(
          Effect.fromResult(Result.all(decodedEntries)),
          (list) => [list, Option.fromUndefinedOr(next)] as const
        )
      }
    )

  return {
    get: (key, options) =>
      keyOf(key).pipe(
        Effect.flatMap((bytes) => store.get(bytes, options)),
        Effect.flatMap((entry) =>
          entry === undefined
            ? Effect.undefined
            : Effect.fromResult(values.decode(entry.value, prefix + key))
        )
      ),
    put: (key, newValue, options) =>
      Effect.flatMap(keyOf(key), (bytes) =>
        Effect.flatMap(Effect.fromResult(values.encodeChecked(newValue)), (valueBytes) =>
          store.put(bytes, valueBytes, options)
        )
      ),
    delete: (key, options) => Effect.flatMap(keyOf(key), (bytes) => store.delete(bytes, options)),
    list: Stream.paginate(undefined as Uint8Array | undefined, readPage)
  }
}
