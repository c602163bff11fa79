/**
 * Reads all keys of a span, such as a prefix, at one revision (SPEC §2).
 *
 * Proof: `test/layers/operations/OneRevision.test.ts`.
 */
import { randomBytes } from "node:crypto"
import * as Effect from "effect/Effect"
import * as Option from "effect/Option"
import * as Stream from "effect/Stream"
import * as Span from "../../domain/kv/Span.ts"
import type { RangeOptions, RangePage } from "../../services/requests/KvStore.ts"

/** The method `range` of a `KvStore`, or of the command line's client. */
type Range<E> = (options: RangeOptions) => Effect.Effect<RangePage, E>

export type Options = Pick<RangeOptions, "skipsDamaged" | "span" | "stale" | "withExpiry">

/** The maximum number of key-value pairs per page. A page has fewer pairs if they are large. */
export const pageEntries = 1_000
const releaseMillisMax = 1_000
const attemptsMax = 5

/**
 * Streams the pages on demand. They show one revision for as long as the node keeps its view open, so compare
 * their revisions. There is always at least one page.
 */
export const pages = <E>(range: Range<E>, options: Options): Stream.Stream<RangePage, E> =>
  Stream.suspend(() => {
    const viewId = randomBytes(16).toString("hex")
    let isUnfinished = false
    // A new first page closes the view, so the next reader need not wait for the view's time-out.
    const release = Effect.suspend(() =>
      range({ span: Span.empty, limit: 1, stale: true, viewId })
    ).pipe(Effect.interruptible, Effect.timeout(releaseMillisMax), Effect.ignore)
    return Stream.paginate(undefined as Uint8Array | undefined, (continuation) =>
      Effect.map(range({ ...options, limit: pageEntries, continuation, viewId }), (page) => {
        isUnfinished = page.continuation !== undefined
        return [[page], Option.fromUndefinedOr(page.continuation)] as const
      })
    ).pipe(Stream.ensuring(Effect.suspend(() => (isUnfinished ? release : Effect.void))))
  })

/**
 * Reads the whole span into memory, and starts again if the pages show different revisions. Returns
 * `undefined` if that happens five times.
 */
export const read = Effect.fnUntraced(function* <E>(
  range: Range<E>,
  options: Omit<Options, "skipsDamaged">
): Effect.fn.Return<Pick<RangePage, "entries" | "revision"> | undefined, E> {
  for (let attempt = 0; attempt < attemptsMax; attempt++) {
    const all = yield* Stream.runCollect(pages(range, options))
    const { revision } = all[0]!
    if (all.every((page) => page.revision === revision)) {
      return { entries: all.flatMap(({ entries }) => entries), revision }
    }
  }
  return undefined
})
