/**
 * The values of a state machine by a schema: those under one prefix, as `accounts.get(store, "ada")`.
 *
 * A value is stored as `SchemaBytes` has it, its key in UTF-8 behind the prefix. No prefix may begin with
 * another one of the same machine. What must never happen: two keys that are stored as one; a value that is
 * stored and cannot be read; one on no page of {@link SchemaValues.entries}, or on two. Proof:
 * `test/layers/program/SchemaValues.test.ts`.
 */
import * as Result from "effect/Result"
import type * as Schema from "effect/Schema"
import * as Span from "../../domain/kv/Span.ts"
import * as Limits from "../../domain/Limits.ts"
import type { ValueReader, ValueStore } from "../../domain/machine/ValueStore.ts"
import * as KeyText from "./KeyText.ts"
import * as SchemaBytes from "./SchemaBytes.ts"

export interface Options<A> {
  /** What the keys of these values begin with: "account:". */
  readonly prefix: string
  readonly value: SchemaBytes.StorableSchema<A>
}

/** What these throw halts the node: of a text that is no {@link SchemaValues.key}, of a value refused. */
export interface SchemaValues<A> {
  /** What can be a key here. Put it in the schema of a request whose key comes from a user. */
  readonly key: Schema.Codec<string>
  readonly get: (store: ValueReader, key: string) => A | undefined
  readonly put: (store: ValueStore, key: string, value: A) => void
  /** False if there was no such key. */
  readonly remove: (store: ValueStore, key: string) => boolean
  /** All of them, ascending by the bytes of their keys, read page by page. */
  readonly entries: (store: ValueReader) => Iterable<readonly [key: string, value: A]>
}

const orThrow = <A, E>(result: Result.Result<A, E>): A =>
  Result.getOrThrowWith(result, (error) => error)

/** Small, since all of a page is opened at once. */
const page = { limit: 100, bytesMax: 64 * Limits.kibibyte }

export function make<A>({ prefix, value: schema }: Options<A>): SchemaValues<A> {
  const values = SchemaBytes.make(schema, `value under ${prefix}`)
  const keys = KeyText.make(prefix)
  const keyOf = (key: string) => orThrow(keys.encode(key))
  return {
    key: KeyText.schemaOf(prefix),
    get: (store, key) => {
      const found = store.get(keyOf(key))
      return found === undefined ? undefined : values.decodeOrThrow(found.value, prefix + key)
    },
    put: (store, key, value) => {
      store.put(keyOf(key), orThrow(values.encodeChecked(value)))
    },
    remove: (store, key) => store.remove(keyOf(key)),
    *entries(store) {
      let last: Uint8Array | undefined
      for (;;) {
        const bounds = Span.boundsOf({ _tag: "Prefix", prefix: keys.prefix }, last)
        const { entries, isComplete } = store.range({ ...bounds, ...page })
        for (const { key, value } of entries) {
          const name = orThrow(keys.decode(key))
          yield [name, values.decodeOrThrow(value, prefix + name)] as const
        }
        if (isComplete) return
        last = entries.at(-1)?.key
      }
    }
  }
}
