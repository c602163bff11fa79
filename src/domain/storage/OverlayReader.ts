/**
 * Reads the state through the changes that are not on disk yet (SPEC §8).
 *
 * A reader always sees the newest change of a key, including a removal. Reading a few rows of a range never
 * copies the whole state, and passes a long run of removed rows only once. Proof: `Changes.test.ts`, which
 * compares the overlay with a map and counts the reads of the underlying store.
 */
import { invariant } from "../Invariant.ts"
import * as Limits from "../Limits.ts"
import {
  boundsOf,
  type Change,
  type Changes,
  isRemoval,
  keyText,
  type TableChanges,
  textSpanOf
} from "./Changes.ts"
import { Gaps } from "./Gaps.ts"
import { isBelow, type TextSpan } from "./SortedMap.ts"
import {
  assertKey,
  isBeforeStart,
  isEmptyRange,
  isTolerated,
  type KeyRange,
  type Row,
  restOf,
  type StateReader,
  type Table,
  taken
} from "./StateTransaction.ts"

/**
 * Returns a reader that sees `base` with pending changes applied. The function `layers` must return the sets
 * of changes, newest first. The reader calls this function for every read, and so stays valid when sets are
 * added or removed. The rows that a set lies over must not change, except by writing that set to `base`.
 */
export const readerOver = (
  base: StateReader,
  layers: () => ReadonlyArray<Changes>
): StateReader => ({
  get: (table, key, bytesMax) => {
    assertKey(key)
    const text = keyText(key)
    for (const changes of layers()) {
      const change = changes.find(table, text)
      if (change !== undefined) {
        return change.value && Buffer.from(change.value.subarray(0, bytesMax))
      }
    }
    return base.get(table, key, bytesMax)
  },
  createRevisionOf: (key) => {
    const { createRevisionOf } = base
    if (createRevisionOf === undefined) return undefined
    const text = keyText(key)
    for (const changes of layers()) if (changes.find("kv", text) !== undefined) return undefined
    return createRevisionOf(key)
  },
  range: (table, range) => {
    if (isEmptyRange(range)) return []
    const span = textSpanOf(range)
    const overlays = layers().flatMap((changes) => {
      const overlay = changes.of(table)
      return overlay?.hasAnyIn(span) ? [overlay] : []
    })
    if (overlays.length === 0) return base.range(table, range)
    const isHidden = (key: Uint8Array): boolean => {
      const text = keyText(key)
      return overlays.some(({ byText }) => byText.has(text))
    }
    const read = overlays.reduceRight<Read>(
      (below, overlay) => (part) =>
        merge(
          copyChanges(overlay.writesIn(part, range.reverse)),
          rowsBelow(overlay, below, part, range),
          range
        ),
      (part) => rowsOf(base, table, { ...range, ...boundsOf(part), isHidden })
    )
    return taken(
      liveRows(read(span), range, (key) => base.get(table, key)),
      range
    )
  }
})

/** A change or a row, paired with its key as a string (see `keyText`). */
type KeyedChange = readonly [text: string, change: Change]

/** Lazily yields the rows of a span in the range's direction, and some removed rows without a value. */
type Read = (span: TextSpan) => Iterable<KeyedChange>

/** A shorter run of removed rows is cheaper to read than to jump over. */
const gapRowsMin = 16

/**
 * Reads the rows below an overlay, and marks those that it removes. A run of removed rows is noted as a gap,
 * over which later reads jump. So the head of a queue, or of the deadlines, is found in constant time.
 */
function* rowsBelow(
  overlay: TableChanges,
  below: Read,
  span: TextSpan,
  { isTolerant, reverse }: KeyRange
): Generator<KeyedChange> {
  // A tolerant read passes lost keys. A later read must meet that damage, and not jump over it.
  const gaps = isTolerant ? new Gaps() : overlay.gaps
  // A run begins at `runUntil` in a descending read, and otherwise at `runFrom`.
  let { from: runFrom, until: runUntil } = span
  let runCount = 0
  const extendRun = ({ from, until }: TextSpan, count: number): void => {
    runCount += count
    if (runCount < gapRowsMin) return
    gaps.add(reverse ? { from, until: runUntil } : { from: runFrom, until })
  }
  for (let rest = span; isBelow(rest.from, rest.until); ) {
    const gap = gaps.firstIn(rest, reverse)
    const [lower, upper] = gap ? sidesOf(gap, rest) : [rest, rest]
    for (const entry of below(reverse ? upper : lower)) {
      const [text, row] = entry
      const change = overlay.byText.get(text) ?? row
      if (isRemoval(change)) {
        extendRun({ from: text, until: `${text}\0` }, 1)
        yield [text, change]
        continue
      }
      if (reverse) runUntil = text
      else runFrom = `${text}\0`
      runCount = 0
      yield entry
    }
    if (gap === undefined) return
    extendRun(gap, gapRowsMin)
    rest = reverse ? lower : upper
  }
}

/** Returns the parts of the span below and above the gap. Either can be empty. */
const sidesOf = (gap: TextSpan, { from, until }: TextSpan): readonly [TextSpan, TextSpan] => [
  { from, until: gap.from },
  gap.until === undefined ? { from, until: from } : { from: gap.until, until }
]

/**
 * Merges two sorted sequences. If the same key is in both sequences, the change from `upper` wins. The merge
 * is lazy: it reads at most one key ahead of its consumer.
 */
function* merge(
  upper: Iterable<KeyedChange>,
  lower: Iterable<KeyedChange>,
  { reverse }: KeyRange
): Generator<KeyedChange> {
  const rest = lower[Symbol.iterator]()
  let below = rest.next()
  for (const above of upper) {
    while (!below.done && (reverse ? below.value[0] > above[0] : below.value[0] < above[0])) {
      yield below.value
      below = rest.next()
    }
    yield above
    if (!below.done && below.value[0] === above[0]) below = rest.next()
  }
  while (!below.done) {
    yield below.value
    below = rest.next()
  }
}

/** Copies keys and values, so that the caller may keep them. */
function* copyChanges(changes: Iterable<KeyedChange>): Generator<KeyedChange> {
  for (const [text, { key, value }] of changes) {
    yield [text, { key: Buffer.from(key), value: Buffer.from(value!) }]
  }
}

/**
 * A damaged body counts only if no pending change replaces the row. Such a row is read again with
 * `readStrictly`, which throws the store's error.
 */
function* liveRows(
  entries: Iterable<KeyedChange>,
  range: KeyRange,
  readStrictly: (key: Uint8Array) => unknown
): Generator<Row> {
  for (const [, change] of entries) {
    if (change.value === undefined) continue
    const row = change as Row
    if (!isTolerated(row, range)) readStrictly(row.key)
    invariant(isTolerated(row, range), "a strict read of a damaged row throws")
    yield row
  }
}

/** The limits of one read from the store. The byte limit is low, because the caller may not need all rows. */
const pageBytesMax = 256 * Limits.kibibyte
const pageRowsMax = 1024
/**
 * A range is read from the store in pages, and this is the row limit of the second page. The limit is small,
 * because the second page usually only has to replace a few rows that pending changes have deleted from the
 * first page. The limit doubles with each further page.
 */
const secondPageRows = 4

/**
 * Reads the rows of the underlying store lazily, page by page. A commit can reach the disk between two pages.
 * That is harmless, because the overlay still holds the commit's changes and takes precedence.
 */
function* rowsOf(base: StateReader, table: Table, range: KeyRange): Generator<KeyedChange> {
  if (isEmptyRange(range)) return
  const bytesMax = Math.min(range.bytesMax ?? pageBytesMax, pageBytesMax)
  let rest = range
  let limit = Math.min(range.limit ?? pageRowsMax, pageRowsMax)
  for (let next = secondPageRows; ; next = Math.min(2 * next, pageRowsMax)) {
    const page = base.range(table, { ...rest, limit, bytesMax, toleratesBody: true })
    // The range is finished only when a page is empty. A short page might just have hit the byte limit.
    const last = page.at(-1)
    if (last === undefined) return
    const isInRange = !isBeforeStart(rest, page[0]!.key)
    invariant(isInRange, "a range begins at or after the requested key")
    for (const row of page) yield [keyText(row.key), row]
    rest = restOf(rest, last.key)
    limit = next
  }
}
