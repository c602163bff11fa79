/**
 * A set of spans of keys, in which a read need not look. Spans that touch are joined. Mutable.
 *
 * Proof: `Changes.test.ts`.
 */
import { countOf, isBelow, type TextSpan } from "./SortedMap.ts"

export class Gaps {
  /** Ascending. No two spans overlap or touch. */
  private readonly spans: Array<TextSpan> = []

  add(span: TextSpan): void {
    const { from, until } = span
    const { spans } = this
    const first = countOf(spans.length, (at) => !reaches(spans[at]!.until, from))
    const end = countOf(spans.length, (at) => reaches(until, spans[at]!.from))
    const touched = spans.slice(first, end)
    const [lowest = span, highest = span] = [touched[0], touched.at(-1)]
    spans.splice(first, touched.length, {
      from: lowest.from < from ? lowest.from : from,
      until: until !== undefined && isBelow(until, highest.until) ? highest.until : until
    })
  }

  /** Returns the first gap that a read of the span meets. The gap can reach beyond the span. */
  firstIn({ from, until }: TextSpan, reverse: boolean | undefined): TextSpan | undefined {
    const { spans } = this
    const gap = reverse
      ? spans[countOf(spans.length, (at) => isBelow(spans[at]!.from, until)) - 1]
      : spans[countOf(spans.length, (at) => !isBelow(from, spans[at]!.until))]
    return gap !== undefined && isBelow(gap.from, until) && isBelow(from, gap.until)
      ? gap
      : undefined
  }
}

const reaches = (until: TextSpan["until"], text: string): boolean =>
  text === until || isBelow(text, until)
