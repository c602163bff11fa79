/**
 * A set of spans of keys, in which a read need not look. Spans that touch are joined. Mutable.
 *
 * Proof: `Changes.test.ts`.
 */
import { countOf, type TextSpan } from "./SortedMap.ts"

export class Gaps {
  /** Ascending. No two spans overlap or touch. */
  private readonly spans: Array<TextSpan> = []

  add({ from, until }: TextSpan): void {
    const { spans } = this
    const first = countOf(spans.length, (at) => spans[at]!.until < from)
    const end = countOf(spans.length, (at) => spans[at]!.from <= until)
    const touched = spans.slice(first, end)
    const [lowest = from, highest = until] = [touched[0]?.from, touched.at(-1)?.until]
    spans.splice(first, touched.length, {
      from: lowest < from ? lowest : from,
      until: highest > until ? highest : until
    })
  }

  /** Returns the first gap that a read of the span meets. The gap can reach beyond the span. */
  firstIn({ from, until }: TextSpan, reverse: boolean | undefined): TextSpan | undefined {
    const { spans } = this
    const gap = reverse
      ? spans[countOf(spans.length, (at) => spans[at]!.from < until) - 1]
      : spans[countOf(spans.length, (at) => spans[at]!.until <= from)]
    return gap !== undefined && gap.from < until && gap.until > from ? gap : undefined
  }
}
