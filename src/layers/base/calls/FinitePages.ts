/**
 * Reads all pages of a span, and ends however fast clients add keys to it (SPEC §2).
 *
 * If most keys of a page are newer than the read, the read may be chasing a writer. It then asks the node for
 * a view of the rest of the span, to which no key is added. Without a view, the read chases on.
 * Proof: `test/layers/procedures/LongJobs.test.ts`, `test/layers/base/calls/FinitePages.test.ts`.
 */
import { randomBytes } from "node:crypto"
import * as Effect from "effect/Effect"
import * as Option from "effect/Option"
import * as Stream from "effect/Stream"
import * as Span from "../../../domain/store/kv/Span.ts"
import type { RangeOptions, RangePage } from "../../../services/store/KvStore.ts"

/** The method `range` of a `KvStore`, or of the command line's client. */
export type Range<E> = (options: RangeOptions) => Effect.Effect<RangePage, E>

interface Cursor {
  readonly request: RangeOptions
  /** The revision of the first page of this request's span. */
  readonly revision?: number
  /** A key that the previous page has returned, and that this page may repeat. */
  readonly repeatedKey?: Uint8Array
}

const releaseMillisMax = 1_000

/** Streams at least one page, on demand. `inView` asks for a view from the start. */
export const of = <E>(
  range: Range<E>,
  { inView = false, ...options }: Omit<RangeOptions, "viewId"> & { readonly inView?: boolean }
): Stream.Stream<RangePage, E> =>
  Stream.suspend(() => {
    const viewId = randomBytes(16).toString("hex")
    let holdsView = false
    // A new first page closes the view, so the next reader need not wait for the view's time-out.
    const release = Effect.suspend(() =>
      range({ span: Span.empty, limit: 1, stale: true, viewId })
    ).pipe(Effect.interruptible, Effect.timeout(releaseMillisMax), Effect.ignore)
    const first: Cursor = { request: inView ? { ...options, viewId } : options }
    return Stream.paginate(first, (cursor) =>
      Effect.map(range(cursor.request), (page) => {
        holdsView = cursor.request.viewId !== undefined && page.continuation !== undefined
        const next = Option.fromUndefinedOr(cursorAfter(cursor, page, viewId))
        return [[withoutRepeat(page, cursor)], next] as const
      })
    ).pipe(Stream.ensuring(Effect.suspend(() => (holdsView ? release : Effect.void))))
  })

function cursorAfter(cursor: Cursor, page: RangePage, viewId: string): Cursor | undefined {
  const { request, revision = page.revision } = cursor
  const { continuation, entries } = page
  if (continuation === undefined) return undefined
  const newCount = entries.filter(({ createRevision }) => createRevision > revision).length
  // A read that skips damage gets no view.
  if (2 * newCount <= entries.length || request.skipsDamaged === true) {
    return { request: { ...request, continuation }, revision }
  }
  // Only a first page opens a view. The bound behind the longest key is too long, so the last key repeats.
  const { from, until } = Span.boundsOf(request.span, undefined)
  const rest = request.reverse ? { from, until: continuation } : { from: continuation, until }
  return {
    request: { ...request, span: { _tag: "Between", ...rest }, continuation: undefined, viewId },
    repeatedKey: continuation
  }
}

function withoutRepeat(page: RangePage, { repeatedKey }: Cursor): RangePage {
  const key = page.entries[0]?.key
  const isRepeat = key && repeatedKey && Buffer.compare(key, repeatedKey) === 0
  return isRepeat ? { ...page, entries: page.entries.slice(1) } : page
}
