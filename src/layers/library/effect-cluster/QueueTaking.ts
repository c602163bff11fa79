/**
 * Takes items from a persisted queue in batches, one item for each waiting consumer.
 *
 * A program holds its items under a lease. While that lease is alive, no other program can take those items.
 *
 * A restore of keys can bring back a place of an item that has finished, or that has another place by now.
 * So an item counts once in a batch, and the place of a finished item is removed.
 * Proof: `test/layers/library/effect-cluster/SealogPersistedQueue.test.ts`.
 */
import * as Clock from "effect/Clock"
import * as Effect from "effect/Effect"
import * as Random from "effect/Random"
import type { Revision } from "../../../domain/Ids.ts"
import * as Limits from "../../../domain/Limits.ts"
import * as FailureMeaning from "../../../domain/server/api/FailureMeaning.ts"
import { keyText } from "../../../domain/storage/Changes.ts"
import type { Span } from "../../../domain/store/kv/Span.ts"
import type { Compare, Operation } from "../../../domain/store/kv/Txn.ts"
import { LeaseUnknown } from "../../../domain/store/lease/Errors.ts"
import { KvStore } from "../../../services/store/KvStore.ts"
import * as RunningClock from "../../base/runtime/RunningClock.ts"
import * as LeasePool from "../locks/LeasePool.ts"
import type * as SharedLease from "../locks/SharedLease.ts"
import type { QueueContention } from "./QueueContention.ts"
import type { Item, Keys, Place } from "./QueueRecords.ts"
import { decodeJson, encodeJson, entriesOf, exists, putJson, remove } from "./Records.ts"
import * as Writes from "./Writes.ts"

/** An item that this program has taken, with the lease that holds it. */
export interface Taken {
  readonly queue: string
  readonly place: Place
  readonly placeKey: Uint8Array
  readonly item: Item
  readonly lease: SharedLease.SharedLease
  /** Ends this item's use of the lease. Call it once, after the item's result is stored. */
  readonly release: () => void
  readonly revision: Revision
}

interface FreeItem {
  readonly place: Place
  readonly placeKey: Uint8Array
}

/** A free item, with its record as it was read. */
interface Candidate extends FreeItem {
  readonly entry: Writes.Found | undefined
}

interface Demand {
  readonly count: number
  readonly timesMax: number
  readonly contention: QueueContention
}

/** The maximum number of items to take in one transaction. Each item needs three compares. */
const batchItemsMax = 40
/** The maximum number of queue positions (`Place` records) to read in one page. */
const pageRows = 1_024

/** Returns the operations that finish an item and dequeue it. Only a failed item keeps its payload. */
export const ended = (
  keys: Keys,
  {
    item: { element, id },
    placeKey,
    place: { itemName },
    queue
  }: Omit<Taken, "lease" | "release" | "revision">,
  over: NonNullable<Item["over"]>
): ReadonlyArray<Operation> => {
  // An item from an earlier release may be too large to store once the `over` field is added. Drop its
  // payload (`element`) in that case, or the item would never finish and would block the queue.
  const keepsElement =
    over.isFailed && encodeJson({ id, element, over }).length <= Limits.valueBytesMax
  return [
    remove(placeKey),
    putJson(keys.item(queue, itemName), keepsElement ? { id, element, over } : { id, over }),
    putJson(keys.over(queue, itemName, over), null)
  ]
}

const stillFree = (
  keys: Keys,
  queue: string,
  { entry, place: { itemName }, placeKey }: Candidate
): ReadonlyArray<Compare> => [
  exists(placeKey),
  exists(keys.taken(queue, itemName), false),
  ...Writes.unchanged(keys.item(queue, itemName), entry)
]

/** Merges the ready items with the delayed items that are due, so that neither kind starves the other. */
function merge(
  keys: Keys,
  { delayed, ready }: Record<"delayed" | "ready", ReadonlyArray<FreeItem>>
): ReadonlyArray<FreeItem> {
  const items: Array<FreeItem> = []
  let next = 0
  for (const item of ready) {
    const { queuedAtMillis = 0 } = item.place
    while (next < delayed.length && keys.timeIn(delayed[next]!.placeKey) <= queuedAtMillis) {
      items.push(delayed[next++]!)
    }
    items.push(item)
  }
  return [...items, ...delayed.slice(next)]
}

/** Finds due items that no consumer has taken, in queue order. */
const makeFindFree = Effect.fnUntraced(function* (keys: Keys) {
  const store = yield* KvStore
  const clock = yield* Clock.Clock
  /** Marks an item as failed if its final attempt reported no result, for example because of a crash. */
  const giveUp = Effect.fnUntraced(function* (queue: string, { place, placeKey }: FreeItem) {
    const entry = yield* store.get(keys.item(queue, place.itemName))
    const item = entry && decodeJson<Item>(entry)
    const over = { atMillis: clock.currentTimeMillisUnsafe(), isFailed: true }
    yield* store.txn({
      compares: stillFree(keys, queue, { entry, place, placeKey }),
      onSuccess:
        item === undefined || item.over !== undefined
          ? [remove(placeKey)]
          : ended(keys, { item, placeKey, place, queue }, over),
      onFailure: []
    })
  })

  /**
   * Returns up to `count` items that can be taken now. If the scan reaches a delayed item that is not due
   * yet, `millis` is the time until it is due.
   */
  return Effect.fnUntraced(function* (queue: string, timesMax: number, count: number) {
    const prefix = keys.allTaken(queue)
    const marks = yield* entriesOf(store, { _tag: "Prefix", prefix }, { keysOnly: true })
    const takenKeys = new Set(marks.entries.map(({ key }) => keyText(key)))
    const { revision } = marks
    const now = clock.currentTimeMillisUnsafe()
    const limit = Math.min(pageRows, count + takenKeys.size + 1)
    const freeIn = Effect.fnUntraced(function* (span: Span) {
      const free: Array<FreeItem> = []
      let continuation: Uint8Array | undefined
      do {
        const page = yield* store.range({ span, limit, continuation, atLeast: revision })
        for (const entry of page.entries) {
          const { key: placeKey } = entry
          const at = keys.timeIn(placeKey)
          if (at > now) return { free, millis: at - now }
          const candidate = { placeKey, place: decodeJson<Place>(entry) }
          if (takenKeys.has(keyText(keys.taken(queue, candidate.place.itemName)))) continue
          if (candidate.place.attempts >= timesMax) yield* giveUp(queue, candidate)
          else if (free.push(candidate) === count) return { free, millis: undefined }
        }
        continuation = page.continuation
      } while (continuation !== undefined)
      return { free, millis: undefined }
    })
    const boundary = keys.readyPlacesEnd(queue)
    const [ready, delayed] = yield* Effect.all(
      [
        freeIn({ _tag: "Between", from: keys.places(queue), until: boundary }),
        freeIn({ _tag: "Between", from: boundary, until: keys.placesEnd(queue) })
      ],
      { concurrency: 2 }
    )
    const itemNames = new Set<string>()
    const free = merge(keys, { ready: ready.free, delayed: delayed.free })
      .filter(({ place: { itemName } }) => !itemNames.has(itemName) && itemNames.add(itemName))
      .slice(0, count)
    return { free, revision, millis: delayed.millis }
  })
})

/** Takes up to `count` items. Every taken item reaches `onTaken`, even if the caller is interrupted. */
export const make = Effect.fnUntraced(function* (keys: Keys, lockMillis: number) {
  const store = yield* KvStore
  const nowMillis = yield* RunningClock.now
  const withLease = yield* LeasePool.make({ ttlMillis: lockMillis })
  const findFree = yield* makeFindFree(keys)

  /** Takes all of the items atomically. Returns `undefined` if another program has taken any of them. */
  const take = Effect.fnUntraced(function* (
    queue: string,
    free: ReadonlyArray<Candidate>,
    lease: SharedLease.SharedLease
  ) {
    // A grant that waited through an outage returns a lost lease. Using it would waste an attempt.
    if (lease.isLost()) return undefined
    const places = free.map(({ place }) => ({ ...place, attempts: place.attempts + 1 }))
    const marks = places.map(({ itemName }) => keys.taken(queue, itemName))
    const items = free.map(({ entry }) => entry && decodeJson<Item>(entry))
    const transaction = store.txn({
      compares: free.flatMap((candidate) => stillFree(keys, queue, candidate)),
      onSuccess: free.flatMap(
        ({ placeKey }, at): ReadonlyArray<Operation> =>
          items[at]?.over !== undefined
            ? [remove(placeKey)]
            : [
                { _tag: "Put", key: marks[at]!, value: new Uint8Array(1), lease: lease.leaseId },
                putJson(placeKey, places[at])
              ]
      ),
      onFailure: []
    })
    // A transaction with an unknown outcome might still take the items. Give up the lease to free the items.
    const { revision, succeeded } = yield* Effect.tapError(transaction, (failure) =>
      FailureMeaning.of(failure).write !== "none" || failure instanceof LeaseUnknown
        ? lease.giveUp
        : Effect.void
    )
    if (!succeeded) return undefined
    return free.flatMap(({ placeKey }, at): ReadonlyArray<Taken> => {
      const item = items[at]
      if (item === undefined || item.over !== undefined) return []
      return [
        { queue, placeKey, item, lease, release: lease.retain(), revision, place: places[at]! }
      ]
    })
  })

  return Effect.fnUntraced(function* (
    queue: string,
    { contention, count: waitingCount, timesMax }: Demand,
    onTaken: (items: ReadonlyArray<Taken>) => void
  ) {
    const count = Math.min(waitingCount, batchItemsMax)
    const windowItems = contention.windowOf(count)
    const startMillis = nowMillis()
    const scan = yield* findFree(queue, timesMax, windowItems)
    const result = { ...scan, isScarce: scan.free.length < windowItems }
    if (scan.free.length === 0) return result
    // Read the items first, because a transaction with many gets fills a whole frame.
    const batch = yield* Effect.forEach(
      contention.pick(scan.free, { count, random: yield* Random.next }),
      (free) =>
        Effect.map(
          store.get(keys.item(queue, free.place.itemName), { atLeast: scan.revision }),
          (entry) => ({ ...free, entry })
        ),
      { concurrency: "unbounded" }
    )
    yield* withLease((lease) => take(queue, batch, lease)).pipe(
      Effect.map((items) => {
        if (items !== undefined) contention.recordWin()
        else contention.recordLoss(nowMillis() - startMillis)
        return onTaken(items ?? [])
      }),
      Effect.uninterruptible
    )
    return result
  })
})
