/**
 * The key layout of Effect's persisted queues in `KvStore`.
 *
 * Each item has a record. A pending item also has a "place", a key that sorts by the item's due time. While a
 * worker processes an item, the worker holds a `taken` key under its lease. If that lease expires, the item
 * becomes available again. Proof: `test/layers/library/effect-cluster/SealogPersistedQueue.test.ts`.
 */
import { bytesOf, digestOf, textOf, timeText } from "./Records.ts"

export interface Item {
  readonly id: string
  /** The item's payload. The field is absent once the item has succeeded. */
  readonly element?: unknown
  /**
   * The time at which the item succeeded or failed permanently. The field is absent while the item is
   * pending.
   */
  readonly over?: { readonly atMillis: number; readonly isFailed: boolean }
}

/** The queue position of a pending item. */
export interface Place {
  readonly itemName: string
  readonly attempts: number
  /**
   * The time at which the item was queued. Only an item without a delay has this field. The queue compares it
   * with the due times of delayed items, and delivers the earlier item first.
   */
  readonly queuedAtMillis?: number
}

const countText = (count: number): string => String(count).padStart(8, "0")

export const keysUnder = (prefix: string) => {
  const key = (...parts: ReadonlyArray<string>) => bytesOf(prefix + parts.join("/"))
  return {
    /** Hashes an item's id to a name of fixed length. */
    itemName: (id: string) => digestOf(id),
    item: (queue: string, itemName: string) => key("item", digestOf(queue), itemName),
    /** The key of a `Place`. `count` orders the items that one program queues in the same millisecond. */
    place: (
      queue: string,
      itemName: string,
      at: { readonly millis: number; readonly count: number }
    ) => key("place", digestOf(queue), timeText(at.millis), countText(at.count), itemName),
    /**
     * Like `place`, but for an item that has no delay. Its due time is 0, so the item is due regardless of
     * clock skew. Such items sort by `revision`, the store's revision just before the item was queued.
     */
    readyPlace: (
      queue: string,
      itemName: string,
      at: { readonly revision: number; readonly count: number }
    ) =>
      key(
        "place",
        digestOf(queue),
        timeText(0),
        timeText(at.revision) + countText(at.count),
        itemName
      ),
    /** A boundary key: items without a delay sort before it, and delayed items sort after it. */
    readyPlacesEnd: (queue: string) => key("place", digestOf(queue), timeText(1)),
    placesEnd: (queue: string) => key("place", digestOf(queue), ":"),
    places: (queue: string) => key("place", digestOf(queue), ""),
    timeIn: (place: Uint8Array): number => Number(textOf(place).split("/").at(-3)),
    taken: (queue: string, itemName: string) => key("taken", digestOf(queue), itemName),
    allTaken: (queue: string) => key("taken", digestOf(queue), ""),
    /** A key in the index of all queues' finished items. Cleanup reads that index oldest first. */
    over: (queue: string, itemName: string, { atMillis, isFailed }: NonNullable<Item["over"]>) =>
      key(isFailed ? "failed" : "done", timeText(atMillis), digestOf(queue), itemName),
    allOver: (isFailed: boolean) => key(isFailed ? "failed" : "done", ""),
    overUntil: (isFailed: boolean, atMillis: number) =>
      key(isFailed ? "failed" : "done", timeText(atMillis + 1)),
    isOverAt: (over: Uint8Array, atMillis: number): boolean =>
      textOf(over).split("/").at(-3) === timeText(atMillis),
    itemOfOver: (over: Uint8Array): Uint8Array => {
      const [queue, itemName] = textOf(over).split("/").slice(-2)
      return key("item", queue!, itemName!)
    }
  }
}

export type Keys = ReturnType<typeof keysUnder>
