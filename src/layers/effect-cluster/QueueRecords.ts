/**
 * What a persisted queue of Effect is in `KvStore`.
 *
 * Each item has a record, a place while it is to be done, in the order of the times from which on it may be,
 * and a mark under a lease while somebody is at it: when he is not heard of any more, it is there to be taken
 * again. Proof: `test/layers/effect-cluster/SealogPersistedQueue.test.ts`.
 */
import { bytesOf, digestOf, textOf, timeText } from "./Records.ts"

export interface Item {
  readonly id: string
  /** Absent once it is done. */
  readonly element?: unknown
  /** Since when it is done, or given up; absent while it is to be done. */
  readonly over?: { readonly atMillis: number; readonly isFailed: boolean }
}

/** Of an item that is to be done. */
export interface Place {
  readonly itemName: string
  readonly attempts: number
  /** When an item without a delay was queued. It only ranks the item against delayed items that are due. */
  readonly queuedAtMillis?: number
}

const countText = (count: number): string => String(count).padStart(8, "0")

export const keysUnder = (prefix: string) => {
  const key = (...parts: ReadonlyArray<string>) => bytesOf(prefix + parts.join("/"))
  return {
    /** Items have names of one length, whatever their ids are. */
    itemName: (id: string) => digestOf(id),
    item: (queue: string, itemName: string) => key("item", digestOf(queue), itemName),
    /** `count` keeps those that one program offers at one time in their order. */
    place: (
      queue: string,
      itemName: string,
      at: { readonly millis: number; readonly count: number }
    ) => key("place", digestOf(queue), timeText(at.millis), countText(at.count), itemName),
    /**
     * The place of an item without a delay. Its time is 0, so it is due by every clock. A recent revision of
     * the store orders these items.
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
    /** Sorts after the places without a delay, and before all others. */
    readyPlacesEnd: (queue: string) => key("place", digestOf(queue), timeText(1)),
    placesEnd: (queue: string) => key("place", digestOf(queue), ":"),
    places: (queue: string) => key("place", digestOf(queue), ""),
    timeIn: (place: Uint8Array): number => Number(textOf(place).split("/").at(-3)),
    taken: (queue: string, itemName: string) => key("taken", digestOf(queue), itemName),
    allTaken: (queue: string) => key("taken", digestOf(queue), ""),
    /** Those that are over, of all queues, the oldest first. */
    over: (queue: string, itemName: string, { atMillis, isFailed }: NonNullable<Item["over"]>) =>
      key(isFailed ? "failed" : "done", timeText(atMillis), digestOf(queue), itemName),
    allOver: (isFailed: boolean) => key(isFailed ? "failed" : "done", ""),
    overUntil: (isFailed: boolean, atMillis: number) =>
      key(isFailed ? "failed" : "done", timeText(atMillis + 1)),
    itemOfOver: (over: Uint8Array): Uint8Array => {
      const [queue, itemName] = textOf(over).split("/").slice(-2)
      return key("item", queue!, itemName!)
    }
  }
}

export type Keys = ReturnType<typeof keysUnder>
