/**
 * Takes items of a persisted queue, as many at once as somebody waits for.
 *
 * What must never happen: an item that two programs are at, while the lease of the first one lasts. Proof:
 * `test/layers/effect-cluster/SealogPersistedQueue.test.ts`.
 */
import * as Clock from "effect/Clock"
import * as Effect from "effect/Effect"
import * as FailureMeaning from "../../domain/api/FailureMeaning.ts"
import type { Revision } from "../../domain/Ids.ts"
import type { Span } from "../../domain/kv/Span.ts"
import type { Operation } from "../../domain/kv/Txn.ts"
import * as Limits from "../../domain/Limits.ts"
import { LeaseUnknown } from "../../domain/lease/Errors.ts"
import { keyText } from "../../domain/state/Changes.ts"
import { KvStore } from "../../services/requests/KvStore.ts"
import * as HeldLease from "../locks/HeldLease.ts"
import type { Item, Keys, Place } from "./QueueRecords.ts"
import { decodeJson, encodeJson, exists, makeEntries, putJson, remove } from "./Records.ts"

/** What was taken, and by which lease. */
export interface Taken {
  readonly queue: string
  readonly place: Place
  readonly placeKey: Uint8Array
  readonly item: Item
  readonly lease: HeldLease.HeldLease
  readonly revision: Revision
}

interface Free {
  readonly place: Place
  readonly placeKey: Uint8Array
}

/** Each takes three operations of a transaction. */
const togetherMax = 40
/** This many items of any size fit in the answer to a transaction. */
const largeTogetherMax = Math.floor(
  Limits.answerBytesMax / (Limits.keyBytesMax + Limits.valueBytesMax)
)
/** Places that are read at once, beside those of items that somebody is at. */
const pageRows = 1_024

/** An item leaves its place for good; one that has failed keeps what it is about. */
export const ended = (
  keys: Keys,
  {
    item: { element, id },
    placeKey,
    place: { itemName },
    queue
  }: Omit<Taken, "lease" | "revision">,
  over: NonNullable<Item["over"]>
): ReadonlyArray<Operation> => {
  // Earlier releases accepted items that leave no room for `over`. Such an item must not block its queue.
  const keepsElement =
    over.isFailed && encodeJson({ id, element, over }).length <= Limits.valueBytesMax
  return [
    remove(placeKey),
    putJson(keys.item(queue, itemName), keepsElement ? { id, element, over } : { id, over }),
    putJson(keys.over(queue, itemName, over), null)
  ]
}

/** Merges items without a delay and delayed items that are due, so that neither kind starves the other. */
function merge(
  keys: Keys,
  { delayed, ready }: Record<"delayed" | "ready", ReadonlyArray<Free>>
): ReadonlyArray<Free> {
  const items: Array<Free> = []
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

/** Finds items that nobody is at, the first ones first. */
const makeFindFree = Effect.fnUntraced(function* (keys: Keys) {
  const store = yield* KvStore
  const clock = yield* Clock.Clock
  const entries = yield* makeEntries
  /** Whoever was at it the last time has not come back. */
  const giveUp = Effect.fnUntraced(function* (queue: string, { place, placeKey }: Free) {
    const found = yield* store.get(keys.item(queue, place.itemName))
    if (found === undefined) return
    const over = { atMillis: clock.currentTimeMillisUnsafe(), isFailed: true }
    yield* store.txn({
      compares: [exists(placeKey), exists(keys.taken(queue, place.itemName), false)],
      onSuccess: ended(keys, { item: decodeJson<Item>(found), placeKey, place, queue }, over),
      onFailure: []
    })
  })

  /** `millis`: until the next one, if it has a time. */
  return Effect.fnUntraced(function* (queue: string, timesMax: number, count: number) {
    const marks = yield* entries({ _tag: "Prefix", prefix: keys.allTaken(queue) })
    const taken = new Set(marks.entries.map(({ key }) => keyText(key)))
    const { revision } = marks
    const now = clock.currentTimeMillisUnsafe()
    const limit = Math.min(pageRows, count + taken.size + 1)
    const freeIn = Effect.fnUntraced(function* (span: Span) {
      const free: Array<Free> = []
      let continuation: Uint8Array | undefined
      do {
        const page = yield* store.range({ span, limit, continuation, atLeast: revision })
        for (const entry of page.entries) {
          const { key: placeKey } = entry
          const at = keys.timeIn(placeKey)
          if (at > now) return { free, millis: at - now }
          const each = { placeKey, place: decodeJson<Place>(entry) }
          if (taken.has(keyText(keys.taken(queue, each.place.itemName)))) continue
          if (each.place.attempts >= timesMax) yield* giveUp(queue, each)
          else if (free.push(each) === count) return { free, millis: undefined }
        }
        continuation = page.continuation
      } while (continuation !== undefined)
      return { free, millis: undefined }
    })
    const border = keys.readyPlacesEnd(queue)
    const [ready, delayed] = yield* Effect.all(
      [
        freeIn({ _tag: "Between", from: keys.places(queue), until: border }),
        freeIn({ _tag: "Between", from: border, until: keys.placesEnd(queue) })
      ],
      { concurrency: 2 }
    )
    const free = merge(keys, { ready: ready.free, delayed: delayed.free }).slice(0, count)
    return { free, revision, millis: delayed.millis }
  })
})

/** Takes up to so many, and hands them to `onTaken` before anybody can be interrupted. */
export const make = Effect.fnUntraced(function* (keys: Keys, lockMillis: number) {
  const store = yield* KvStore
  const leaseNow = yield* HeldLease.makeRenewed({ ttlMillis: lockMillis })
  const findFree = yield* makeFindFree(keys)

  /** All of them, or none if somebody else has one meanwhile. */
  const take = Effect.fnUntraced(function* (queue: string, free: ReadonlyArray<Free>) {
    const lease = yield* leaseNow
    const places = free.map(({ place }) => ({ ...place, attempts: place.attempts + 1 }))
    const marks = places.map(({ itemName }) => keys.taken(queue, itemName))
    const taking = store.txn({
      compares: free.flatMap(({ placeKey }, at) => [exists(placeKey), exists(marks[at]!, false)]),
      onSuccess: free.flatMap(({ placeKey }, at) => [
        { _tag: "Put", key: marks[at]!, value: new Uint8Array(1), lease: lease.leaseId },
        putJson(placeKey, places[at]),
        { _tag: "Get", key: keys.item(queue, places[at]!.itemName) }
      ]),
      onFailure: []
    })
    // If it may be done some day, nobody here would know of it.
    const { results, revision, succeeded } = yield* Effect.tapError(taking, (failure) =>
      FailureMeaning.isOpen(failure) || failure instanceof LeaseUnknown ? lease.giveUp : Effect.void
    )
    if (!succeeded) return []
    return free.flatMap(({ placeKey }, at): ReadonlyArray<Taken> => {
      const got = results[3 * at + 2]
      if (got?._tag !== "Found") return []
      const item = decodeJson<Item>(got.found)
      return [{ queue, placeKey, item, lease, revision, place: places[at]! }]
    })
  })

  return Effect.fnUntraced(function* (
    queue: string,
    { count, timesMax }: { readonly count: number; readonly timesMax: number },
    onTaken: (taken: ReadonlyArray<Taken>) => void
  ) {
    const found = yield* findFree(queue, timesMax, Math.min(count, togetherMax))
    if (found.free.length === 0) return found
    yield* take(queue, found.free).pipe(
      Effect.catchTag("TxnReadTooLarge", () => take(queue, found.free.slice(0, largeTogetherMax))),
      Effect.map(onTaken),
      Effect.uninterruptible
    )
    return found
  })
})
