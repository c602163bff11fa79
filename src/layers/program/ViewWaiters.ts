/**
 * Finds the waiters of locks among the keys of a typed view, so that a lock can be named after a record.
 *
 * A waiter of 1.13.0 has no mark, so a view also judges by the value and the lease. Every record is JSON, so
 * an unmarked key whose value is JSON is never taken for a waiter. Neither is one that is known to have no
 * lease. Proof: `test/layers/locks/LocksAndRecords.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Result from "effect/Result"
import { asBuffer } from "../../domain/bytes/ByteReader.ts"
import type { KeyRefusal } from "../../domain/kv/Errors.ts"
import * as WaiterKey from "../../domain/lease/WaiterKey.ts"
import type { KeyedValue } from "../../domain/machine/ValueStore.ts"
import type { KvReadFailure, KvStore, RangeOptions } from "../../services/requests/KvStore.ts"
import * as WithoutWaiters from "../decorators/WithoutWaiters.ts"
import type * as KvFollowing from "./KvFollowing.ts"

const isJson = (value: Uint8Array): boolean =>
  value.length > 0 &&
  Result.isSuccess(Result.try((): unknown => JSON.parse(asBuffer(value).toString())))

export const isWaiter = ({ key, lease, value }: KeyedValue): boolean =>
  WaiterKey.isMarked(key) || (lease !== null && WaiterKey.hasForm(key) && !isJson(value))

/** Returns a `range` that leaves out the waiters, marked or not. */
export function rangeOfRecords(store: KvStore["Service"]): KvStore["Service"]["range"] {
  const read = (options: RangeOptions) => store.range({ ...options, withExpiry: true })
  // Without its value, a leased record can look like an unmarked waiter.
  const isDoubtful = (entry: KeyedValue) => isWaiter(entry) && !WaiterKey.isMarked(entry.key)
  const range = (options: RangeOptions) =>
    Effect.flatMap(read(options), (page) =>
      options.keysOnly && page.entries.some(isDoubtful)
        ? read({ ...options, keysOnly: false })
        : Effect.succeed(page)
    )
  const records = WithoutWaiters.of({ range }, isWaiter)
  return (options) =>
    Effect.map(records.range(options), (page) =>
      options.withExpiry
        ? page
        : { ...page, entries: page.entries.map(({ expiresAt: _, lease: __, ...entry }) => entry) }
    )
}

type Filter = (event: KvFollowing.Event) => Effect.Effect<boolean, KvReadFailure | KeyRefusal>

/** Returns a filter for one run of `KvFollowing`. It drops the puts and the deletes of waiters. */
export function makeFilter(store: KvStore["Service"]): Filter {
  /** The unmarked waiters that are in a line now. */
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
    if (WaiterKey.isMarked(event.key)) return false
    const id = asBuffer(event.key).toString("latin1")
    const wasWaiter = waiters.delete(id)
    if (event._tag === "Delete") return !wasWaiter
    const isHidden = isWaiter(event) && (wasWaiter || !isListed || (yield* isNewWaiter(event)))
    if (isHidden) waiters.add(id)
    return !isHidden
  })
}
