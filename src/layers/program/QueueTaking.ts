/**
 * Takes items of a persisted queue, as many at once as somebody waits for.
 *
 * What must never happen: an item that two programs are at, while the lease of the first one lasts. Proof:
 * `test/layers/program/SealogPersistedQueue.test.ts`.
 */
import * as Clock from "effect/Clock"
import * as Effect from "effect/Effect"
import * as FailureMeaning from "../../domain/api/FailureMeaning.ts"
import type { Revision } from "../../domain/Ids.ts"
import type { Operation } from "../../domain/kv/Txn.ts"
import { LeaseUnknown } from "../../domain/lease/Errors.ts"
import { keyText } from "../../domain/state/Changes.ts"
import { KvStore } from "../../services/KvStore.ts"
import { decodeJson, exists, makeEntries, putJson, remove } from "./ClusterRecords.ts"
import * as HeldLease from "./HeldLease.ts"
import type { Item, Keys, Place } from "./QueueRecords.ts"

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
): ReadonlyArray<Operation> => [
  remove(placeKey),
  putJson(keys.item(queue, itemName), over.isFailed ? { id, element, over } : { id, over }),
  putJson(keys.over(queue, itemName, over), null)
]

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
    const free: Array<Free> = []
    const query = {
      span: { _tag: "Prefix", prefix: keys.places(queue) },
      limit: Math.min(pageRows, count + taken.size + 1),
      atLeast: revision
    } as const
    let continuation: Uint8Array | undefined
    do {
      const page = yield* store.range({ ...query, continuation })
      for (const entry of page.entries) {
        const { key: placeKey } = entry
        const at = keys.timeIn(placeKey)
        if (at > now) return { free, revision, millis: at - now }
        const each = { placeKey, place: decodeJson<Place>(entry) }
        if (taken.has(keyText(keys.taken(queue, each.place.itemName)))) continue
        if (each.place.attempts >= timesMax) yield* giveUp(queue, each)
        else if (free.push(each) === count) return { free, revision, millis: undefined }
      }
      continuation = page.continuation
    } while (continuation !== undefined)
    return { free, revision, millis: undefined }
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
    yield* Effect.uninterruptible(Effect.map(take(queue, found.free), onTaken))
    return found
  })
})
