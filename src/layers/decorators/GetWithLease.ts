/**
 * Serves a `get` with the option `withLease` as a range of one key. The encoded result of a get is a stored
 * format, which has no field for a lease.
 *
 * Proof: `test/layers/locks/LocksAndRecords.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Span from "../../domain/kv/Span.ts"
import type { StoredValue } from "../../domain/machine/ValueStore.ts"
import type { RangeOptions, RangePage, ReadOptions } from "../../services/requests/KvStore.ts"

export function getWithLease<E>(
  range: (options: RangeOptions) => Effect.Effect<RangePage, E>,
  key: Uint8Array,
  options: ReadOptions
): Effect.Effect<StoredValue | undefined, E> {
  const span = Span.only(key)
  return Effect.map(range({ ...options, span, limit: 1 }), ({ entries: [entry] }) => {
    if (entry === undefined) return undefined
    const { key: _, ...stored } = entry
    return stored
  })
}
