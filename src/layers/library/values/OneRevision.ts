/**
 * Reads all keys of a span, such as a prefix, at one revision (SPEC §2).
 *
 * Proof: `test/layers/library/values/OneRevision.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Stream from "effect/Stream"
import type { Revision } from "../../../domain/Ids.ts"
import type { RangeOptions, RangePage } from "../../../services/store/KvStore.ts"
import * as FinitePages from "../../base/calls/FinitePages.ts"

export type Options = Pick<RangeOptions, "skipsDamaged" | "span" | "stale" | "withExpiry">

/** The maximum number of key-value pairs per page. A page has fewer pairs if they are large. */
export const pageEntries = 1_000
const attemptsMax = 5

/**
 * Streams the pages on demand. They show one revision for as long as the node keeps its view open, so compare
 * their revisions. There is always at least one page.
 */
export const pages = <E>(
  range: FinitePages.Range<E>,
  options: Options
): Stream.Stream<RangePage, E> =>
  FinitePages.of(range, { ...options, limit: pageEntries, inView: true })

/**
 * Reads the whole span into memory, and starts again if the pages show different revisions. Returns
 * `undefined` if that happens five times.
 */
export const read = Effect.fnUntraced(function* <E>(
  range: FinitePages.Range<E>,
  options: Omit<Options, "skipsDamaged">
): Effect.fn.Return<Pick<RangePage, "entries" | "revision"> | undefined, E> {
  for (let attempt = 0; attempt < attemptsMax; attempt++) {
    let revision: Revision | undefined
    const isOfAnother = (page: RangePage): boolean => {
      revision ??= page.revision
      return page.revision !== revision
    }
    const all = yield* Stream.runCollect(Stream.takeUntil(pages(range, options), isOfAnother))
    if (revision !== undefined && !all.some(isOfAnother)) {
      return { entries: all.flatMap(({ entries }) => entries), revision }
    }
  }
  return undefined
})
