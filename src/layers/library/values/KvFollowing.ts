/**
 * Streams the existing keys in a range (a span), and then every later change in that range, without a gap
 * (SPEC §22).
 *
 * The existing keys are read in pages, and the later changes come from a watch. The watch begins before the
 * first page is read, so the watch can deliver a change that a page already includes. Such a change is
 * dropped, so that the consumer never sees a key go back to an older value.
 * Proof: `test/layers/library/values/KvValuesChanges.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Stream from "effect/Stream"
import type { Revision } from "../../../domain/Ids.ts"
import type { RangeRefusal } from "../../../domain/store/kv/Errors.ts"
import type { Span } from "../../../domain/store/kv/Span.ts"
import type { Change } from "../../../domain/store/watch/Change.ts"
import type { KvReadFailure, KvStore, RangePage } from "../../../services/store/KvStore.ts"
import type { Watch, WatchFailure } from "../../../services/store/Watch.ts"
import * as KvPages from "./KvPages.ts"
import * as SealogWatch from "./SealogWatch.ts"

/** A change, or the marker `Listed`, which is emitted once after all existing keys. */
export type Event = (Change & { readonly revision: Revision }) | { readonly _tag: "Listed" }

type PageEnd = Pick<RangePage, "continuation" | "revision">

/**
 * Whether `pages` already include the change to `key` at `revision`. Returns true if the page that covers
 * `key` was read after that change.
 */
function isListed(pages: ReadonlyArray<PageEnd>, key: Uint8Array, revision: Revision): boolean {
  // The last page has no continuation, and covers all remaining keys.
  let [low, high] = [0, pages.length - 1]
  while (low < high) {
    const middle = (low + high) >>> 1
    if (Buffer.compare(key, pages[middle]!.continuation!) <= 0) high = middle
    else low = middle + 1
  }
  return revision <= pages[low]!.revision
}

export const of = (
  store: KvStore["Service"],
  span: Span
): Stream.Stream<Event, KvReadFailure | RangeRefusal | WatchFailure, Watch> =>
  Stream.unwrap(
    Effect.map(SealogWatch.subscribe({ span }), (watch) => {
      const pages: Array<PageEnd> = []
      const existing = Stream.map(
        KvPages.of(store, span),
        ({ continuation, entries, revision }) => {
          // Copy the continuation key, because a reference to it would keep the whole page in memory.
          pages.push({
            revision,
            ...(continuation && { continuation: Uint8Array.from(continuation) })
          })
          return entries.map((entry): Event => ({ _tag: "Put", ...entry }))
        }
      )
      const later = Stream.map(watch.changes, ({ changes, revision }) =>
        changes
          .filter(({ key }) => !isListed(pages, key, revision))
          .map((change): Event => ({ ...change, revision }))
      )
      return existing.pipe(
        Stream.concat(Stream.succeed<Array<Event>>([{ _tag: "Listed" }])),
        Stream.concat(later),
        Stream.flattenIterable
      )
    })
  )
