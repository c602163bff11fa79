/**
 * The key-value store by a schema: the values under one prefix, with keys as text.
 *
 * A value is stored as `SchemaBytes` has it, JSON in UTF-8, so any client of the store can read it. It
 * works on whatever provides `KvStore`. What must never happen: a value that is acknowledged and cannot be
 * read back. Proof: `test/layers/program/KvValues.test.ts`.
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
  /** What the keys begin with: "user/". */
  readonly prefix: string
  readonly value: SchemaBytes.StorableSchema<A>
}

/**
 * `KvStore` in values. `SchemaError`: the value is none of the schema, or the key has half a character;
 * nothing was proposed. `Malformed`: what is stored there is none of the schema.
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
  /** All of them, ascending by the bytes of their keys; each page is read when it is asked for. */
  readonly list: Stream.Stream<
    readonly [key: string, value: A],
    KvReadFailure | RangeRefusal | Malformed
  >
}

const pageEntries = 1_000

export const make = <A>(options: Options<A>): Effect.Effect<KvValues<A>, never, KvStore> =>
  Effect.map(KvStore, (store) => over(store, options))

function over<A>(store: KvStore["Service"], { prefix, value }: Options<A>): KvValues<A> {
  const values = SchemaBytes.make(value, `value behind ${prefix}`)
  const keys = KeyText.make(prefix)
  const keyOf = (key: string) => Effect.suspend(() => Effect.fromResult(keys.encode(key)))
  const span = { _tag: "Prefix", prefix: keys.prefix } as const

  const page = (continuation: Uint8Array | undefined) =>
    Effect.flatMap(
      store.range({ span, limit: pageEntries, continuation }),
      ({ continuation: next, entries }) => {
        const read = entries.map((entry) =>
          Result.flatMap(keys.decode(entry.key), (key) =>
            Result.map(values.decode(entry.value, prefix + key), (value) => [key, value] as const)
          )
        )
        return Effect.map(
          Effect.fromResult(Result.all(read)),
          (list) => [list, Option.fromUndefinedOr(next)] as const
        )
      }
    )

  return {
    get: (key, options) =>
      keyOf(key).pipe(
        Effect.flatMap((bytes) => store.get(bytes, options)),
        Effect.flatMap((found) =>
          found === undefined
            ? Effect.undefined
            : Effect.fromResult(values.decode(found.value, prefix + key))
        )
      ),
    put: (key, given, options) =>
      Effect.flatMap(keyOf(key), (bytes) =>
        Effect.flatMap(Effect.fromResult(values.encodeChecked(given)), (encoded) =>
          store.put(bytes, encoded, options)
        )
      ),
    delete: (key, options) => Effect.flatMap(keyOf(key), (bytes) => store.delete(bytes, options)),
    list: Stream.paginate(undefined as Uint8Array | undefined, page)
  }
}
