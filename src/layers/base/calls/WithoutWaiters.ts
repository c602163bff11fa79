/**
 * Reads a range without the keys of locks and elections (SPEC §23).
 *
 * A program that listed such a key could delete it, and the lock would then get a second holder.
 * Proof: `test/layers/library/locks/LocksAndRecords.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Limits from "../../../domain/Limits.ts"
import * as WaiterKey from "../../../domain/store/lease/WaiterKey.ts"
import type { RangeOptions, RangePage } from "../../../services/store/KvStore.ts"
import type * as RangeOrder from "./RangeOrder.ts"

/**
 * A page that has lost keys is read again with a higher limit, so that it is full and still has one revision.
 * The surplus at least doubles, which bounds the reads.
 */
export const of = <E>(store: RangeOrder.Source<E>): RangeOrder.Source<E> => {
  const read = (options: RangeOptions, limit: number): Effect.Effect<RangePage, E> =>
    Effect.flatMap(store.range({ ...options, limit }), (page) => {
      const kept = page.entries.filter(({ key }) => !WaiterKey.isMarked(key))
      const waiterCount = page.entries.length - kept.length
      if (waiterCount === 0 && limit === options.limit) return Effect.succeed(page)
      const nextLimit = Math.min(options.limit + 2 * waiterCount, Limits.rangeEntriesMax)
      const isCutByLimit = page.continuation !== undefined && page.entries.length === limit
      if (kept.length < options.limit && isCutByLimit && nextLimit > limit)
        return read(options, nextLimit)
      const entries = kept.slice(0, options.limit)
      const hasSurplus = kept.length > options.limit
      return Effect.succeed({
        ...page,
        entries,
        ...(hasSurplus && { continuation: entries.at(-1)!.key })
      })
    })
  return { range: (options) => read(options, options.limit) }
}
