/**
 * Typed access to the values of a state machine under one prefix, as in `accounts.get(store, "ada")`.
 *
 * Values are encoded by `SchemaBytes`. A stored key is the prefix followed by the key in UTF-8. Within one
 * state machine, no prefix may begin with another prefix. For example, do not use both "a" and "ab".
 *
 * Distinct keys never collide, every stored value can be read back, and {@link SchemaValues.entries} yields
 * each value exactly once. Proof: `test/layers/library/values/SchemaValues.test.ts`.
 */
import * as Result from "effect/Result"
import type * as Schema from "effect/Schema"
import * as Limits from "../../../domain/Limits.ts"
import * as Span from "../../../domain/store/kv/Span.ts"
import type { ValueReader, ValueStore } from "../../../domain/store/machine/ValueStore.ts"
import * as KeyText from "./KeyText.ts"
import * as SchemaBytes from "./SchemaBytes.ts"

/**
 * The prefix and the schema of one kind of value. If a state machine uses several prefixes, none may begin
 * with another. For example, do not use both "a" and "ab".
 */
export interface Options<A> {
  /** The key prefix, such as "account:". */
  readonly prefix: string
  /** The schema of the values, which are stored as JSON. */
  readonly value: SchemaBytes.StorableSchema<A>
}

/**
 * Typed access to a state machine's values under one prefix. The methods throw if a value is invalid, or if a
 * key does not match the schema {@link SchemaValues.key}. Inside `apply`, such an exception halts the node.
 */
export interface SchemaValues<A> {
  /** The schema of valid keys. Use it in the schema of any request whose key comes from a user. */
  readonly key: Schema.Codec<string>
  /** Returns the value, or `undefined` if the key does not exist. */
  readonly get: (store: ValueReader, key: string) => A | undefined
  /** Stores a value as part of the request that is being applied. */
  readonly put: (store: ValueStore, key: string, value: A) => void
  /** Removes a key. Returns false if the key did not exist. */
  readonly remove: (store: ValueStore, key: string) => boolean
  /** Iterates over all entries in ascending byte order of their keys, reading them page by page. */
  readonly entries: (store: ValueReader) => Iterable<readonly [key: string, value: A]>
}

/** Pages are small, because a whole page is decrypted at once. */
const page = { limit: 100, bytesMax: 64 * Limits.kibibyte }

/**
 * Creates typed accessors for use inside a state machine. Outside a state machine, use `KvValues`.
 *
 * @example
 * ```ts
 * const balances = SchemaValues.make({ prefix: "balance/", value: Schema.Int })
 * const deposit = (store: ValueStore, name: string, amount: number) =>
 *   balances.put(store, name, (balances.get(store, name) ?? 0) + amount)
 * ```
 */
export function make<A>({ prefix, value: schema }: Options<A>): SchemaValues<A> {
  SchemaBytes.requireSchemas({ value: schema })
  // A decoding error halts the node and is logged. Keys may be secret, so the error names only the prefix.
  const values = SchemaBytes.make(schema, `value under ${prefix}`)
  const keys = KeyText.make(prefix)
  const keyOf = (key: string) => Result.getOrThrow(keys.encode(key))
  return {
    key: KeyText.schemaOf(prefix),
    get: (store, key) => {
      const entry = store.get(keyOf(key))
      return entry === undefined ? undefined : values.decodeOrThrow(entry.value)
    },
    put: (store, key, value) => {
      store.put(keyOf(key), Result.getOrThrow(values.encodeChecked(value)))
    },
    remove: (store, key) => store.remove(keyOf(key)),
    *entries(store) {
      let lastKey: Uint8Array | undefined
      for (;;) {
        const bounds = Span.boundsOf({ _tag: "Prefix", prefix: keys.prefix }, lastKey)
        const { entries, isComplete } = store.range({ ...bounds, ...page })
        for (const { key, value } of entries) {
          const name = Result.getOrThrow(keys.decode(key))
          yield [name, values.decodeOrThrow(value)] as const
        }
        if (isComplete) return
        lastKey = entries.at(-1)?.key
      }
    }
  }
}
