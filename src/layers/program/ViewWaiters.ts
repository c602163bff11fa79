/**
 * Finds the waiters of locks among the keys of a typed view, so that a lock can be named after a record.
 *
 * Every record is JSON, so a key whose value is JSON is never taken for a waiter. Neither is a key that is
 * known to have no lease. Proof: `test/layers/locks/LocksAndRecords.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Result from "effect/Result"
import { asBuffer } from "../../domain/bytes/ByteReader.ts"
import type { KeyRefusal } from "../../domain/kv/Errors.ts"
import * as Limits from "../../domain/Limits.ts"
import * as WaiterKey from "../../domain/lease/WaiterKey.ts"
import type { KeyedValue } from "../../domain/machine/ValueStore.ts"
import type {
  KvReadFailure,
  KvStore,
  RangeOptions,
  RangePage
} from "../../services/requests/KvStore.ts"
import * as RangeOrder from "../decorators/RangeOrder.ts"
import type * as KvFollowing from "./KvFollowing.ts"

const isJson = (value: Uint8Array): boolean =>
  value.length > 0 &&
  Result.isSuccess(Result.try((): unknown => JSON.parse(asBuffer(value).toString())))

export const isWaiter = ({ key, lease, value }: KeyedValue): boolean =>
  lease !== null && WaiterKey.hasForm(key) && !isJson(value)

/**
 * Returns a `range` that leaves out the waiters. A page that has lost keys is read again with a higher limit,
 * so that it is full and still has one revision. The surplus at least doubles, which bounds the reads.
 */
export const rangeOfRecords = (store: KvStore["Service"]): KvStore["Service"]["range"] =>
  Effect.fnUntraced(function* (options) {
    let query = { ...options, withExpiry: true }
    while (true) {
      const page = yield* RangeOrder.read(store, query)
      const records = page.entries.filter((entry) => !isWaiter(entry))
      const waiterCount = page.entries.length - records.length
      const limit = Math.min(options.limit + 2 * waiterCount, Limits.rangeEntriesMax)
      const isCutByLimit = page.continuation !== undefined && page.entries.length === query.limit
      // Without its value, a leased record can look like a waiter.
      if (query.keysOnly && waiterCount > 0) query = { ...query, keysOnly: false }
      else if (records.length < options.limit && isCutByLimit && limit > query.limit)
        query = { ...query, limit }
      else return pageOf({ ...page, entries: records }, options)
    }
  })

/** Drops the records and the fields that the caller did not ask for. */
function pageOf(page: RangePage, { limit, withExpiry }: RangeOptions): RangePage {
  const entries = page.entries.slice(0, limit)
  const hasMore = page.entries.length > limit || page.continuation !== undefined
  return {
    ...page,
    entries: withExpiry ? entries : entries.map(({ expiresAt: _, lease: __, ...entry }) => entry),
    ...(hasMore && entries.length === limit && { continuation: entries.at(-1)!.key })
  }
}

type Filter = (event: KvFollowing.Event) => Effect.Effect<boolean, KvReadFailure | KeyRefusal>

/** Returns a filter for one run of `KvFollowing`. It drops the puts and the deletes of waiters. */
export function makeFilter(store: KvStore["Service"]): Filter {
  /** The waiters that are in a line now. */
  const waiters = new Set<string>()
  let isListed = false

  /** A watch does not show leases, so a doubtful key is read. A lock's empty value needs no such read. */
  const isNewWaiter = ({
    createRevision,
    key,
    revision,
    value
  }: KeyedValue): ReturnType<Filter> => {
    // The key already exists as a record.
    if (createRevision !== revision) return Effect.succeed(false)
    if (value.length === 0) return Effect.succeed(true)
    const read = store.get(key, { atLeast: revision, withExpiry: true })
    return Effect.map(read, (stored) => stored?.lease !== null)
  }

  return Effect.fnUntraced(function* (event) {
    isListed ||= event._tag === "Listed"
    if (event._tag === "Listed" || !WaiterKey.hasForm(event.key)) return true
    const id = asBuffer(event.key).toString("latin1")
    const wasWaiter = waiters.delete(id)
    if (event._tag === "Delete") return !wasWaiter
    const isHidden = isWaiter(event) && (wasWaiter || !isListed || (yield* isNewWaiter(event)))
    if (isHidden) waiters.add(id)
    return !isHidden
  })
}
