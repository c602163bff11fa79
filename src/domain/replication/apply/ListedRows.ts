/**
 * Keeps the decrypted rows of recent ranges, so that a repeated or overlapping range decrypts nothing
 * (SPEC §9). `RangeCache` owns it, and limits its life.
 *
 * **Invariants**
 * 1. Within `spans`, `slots` names exactly the keys of the table `kv`. It names no key outside them.
 * 2. The commit that overwrites or deletes a value drops that value. A read that began earlier cannot add it.
 * 3. Once it is full, it adds nothing. So ranges over a large store pay for no evictions.
 *
 * Proof: `test/layers/store/RangeCacheModel.test.ts`, `ListedRows.test.ts`.
 */
import * as UnpooledBytes from "../../base/bytes/UnpooledBytes.ts"
import { type Changes, isRemoval, keyText, textSpanOf } from "../../storage/Changes.ts"
import { Gaps } from "../../storage/Gaps.ts"
import { isBelow, SortedMap, type TextSpan } from "../../storage/SortedMap.ts"
import type { KeyedValue } from "../../store/machine/ValueStore.ts"
import type { Applier } from "./Applier.ts"
import {
  endsPage,
  type PageQuery,
  plainBytesOf,
  type StoredPage,
  type StoredRow
} from "./SealedValueStore.ts"

export type Source = Pick<Applier, "readRows" | "revision">

/** A row that has been opened. Its header has no bytes. */
interface OpenedRow extends StoredRow {
  readonly entry: KeyedValue
  /** The length of the value. After a read of only the keys, `entry` lacks the value. */
  readonly valueBytes: number
}

/** For a key that has no opened row: the value of `commitCount` since which the key is unchanged. */
type Slot = OpenedRow | number

/** The memory of the objects around a name, and around an opened row, as measured on Node 24. */
const nameOverheadBytes = 64
const rowOverheadBytes = 640
const noBytes = Buffer.alloc(0)

/** Mutable. */
export class ListedRows {
  private readonly spans = new Gaps()
  private readonly slots = new SortedMap<Slot>()
  private readonly bytesMax: number
  /** Reads stop adding at this size. The rest is for the names that commits add to the spans. */
  private readonly fillBytesMax: number
  private commitCount = 0
  private openedCount = 0
  /** The estimated memory. It is 0 until a read has added something. */
  bytes = 0

  constructor(bytesMax: number) {
    this.bytesMax = bytesMax
    this.fillBytesMax = (7 / 8) * bytesMax
  }

  /** Follows a commit. Returns false if no row remains, or too many names. Drop this object then. */
  observe(changes: Changes): boolean {
    this.commitCount += 1
    for (const [text, change] of changes.of("kv")?.byText ?? []) {
      if (this.spans.firstIn({ from: text, until: `${text}\0` }, false) !== undefined)
        this.set(text, isRemoval(change) ? undefined : this.commitCount)
    }
    return this.openedCount > 0 && this.bytes <= this.bytesMax
  }

  /**
   * Like `readRows`. With `keysOnly`, the values may be empty, and none is kept. The entries are shared, so
   * copy them for a program. Throws `ValueCorrupted`.
   */
  read(source: Source, query: PageQuery, keysOnly: boolean): StoredPage {
    const keptPage = this.keptPage(source, query, keysOnly)
    if (keptPage !== undefined) return keptPage
    const page = source.readRows(query)
    const span = spanOf(query, page)
    if (!this.covers(span) && this.hasRoomFor(page, keysOnly)) this.cover(span, page)
    if (this.spans.firstIn(span, false) === undefined) return page
    const rows = page.rows.map((row) => {
      const slot = this.slots.get(keyText(row.key))
      return canServe(slot, keysOnly) ? slot : row
    })
    const { commitCount } = this
    const open = (row: StoredRow): KeyedValue => {
      if ("entry" in row) return entryOf(row)
      const entry = page.open(row)
      this.keep(row, entry, commitCount, keysOnly)
      return entry
    }
    return { ...page, rows, open }
  }

  /** Returns `undefined` unless every row of the page is here, and it is known whether another follows. */
  private keptPage(source: Source, query: PageQuery, keysOnly: boolean): StoredPage | undefined {
    const { limit, reverse } = query
    const span = textSpanOf(query)
    const known = this.spans.firstIn(span, reverse)
    if (known === undefined) return undefined
    const [hasLowEnd, hasHighEnd] = [known.from <= span.from, endsBy(span, known)]
    if (!(reverse ? hasHighEnd : hasLowEnd)) return undefined
    const from = hasLowEnd ? span.from : known.from
    const until = hasHighEnd ? span.until : known.until
    const rows: Array<OpenedRow> = []
    const pageOf = (isComplete: boolean): StoredPage => ({
      revision: source.revision,
      rows,
      isComplete,
      open: entryOf
    })
    let bytes = 0
    for (const [, slot] of this.slots.within({ from, until }, reverse)) {
      if (rows.length === limit) return pageOf(false)
      if (!canServe(slot, keysOnly)) return undefined
      bytes += slot.key.length + slot.valueBytes
      if (endsPage(query, rows.length, bytes)) return pageOf(false)
      rows.push(slot)
    }
    return hasLowEnd && hasHighEnd ? pageOf(true) : undefined
  }

  private covers(span: TextSpan): boolean {
    const known = this.spans.firstIn(span, false)
    return known !== undefined && known.from <= span.from && endsBy(span, known)
  }

  /** A page without sealed rows needs no decryption, so it is not worth the memory. */
  private hasRoomFor({ rows }: StoredPage, keysOnly: boolean): boolean {
    let { bytes } = this
    for (const { header, key } of rows) {
      bytes += nameOverheadBytes + rowOverheadBytes + 2 * key.length
      if (!keysOnly) bytes += plainBytesOf(header)
      if (bytes > this.fillBytesMax) return false
    }
    return rows.some(({ header }) => header.isSealed)
  }

  /** Records which keys the span has. */
  private cover(span: TextSpan, { nextKey, rows }: StoredPage): void {
    this.spans.add(span)
    this.bytes += 2 * nameOverheadBytes + span.from.length + (span.until?.length ?? 0)
    const keys = rows.map(({ key }) => key)
    for (const text of (nextKey === undefined ? keys : [...keys, nextKey]).map(keyText)) {
      if (this.slots.get(text) === undefined) this.set(text, this.commitCount)
    }
  }

  /** Keeps a row that was read at `commitCount`, unless its key has changed since then. */
  private keep(row: StoredRow, entry: KeyedValue, commitCount: number, keysOnly: boolean): void {
    const text = keyText(row.key)
    const slot = this.slots.get(text)
    const isCurrent =
      typeof slot === "number" ? slot <= commitCount : slot?.entry.revision === entry.revision
    const valueBytes = entry.value.length
    const bytes = rowOverheadBytes + row.key.length + (keysOnly ? 0 : valueBytes)
    if (!isCurrent || this.bytes + bytes > this.fillBytesMax) return
    // Only a decrypted value has a buffer of its own. A view would hold its whole buffer, uncounted.
    const { createRevision, expiresAt, isSealed, lease, revision } = row.header
    const value = keysOnly ? noBytes : isSealed ? entry.value : UnpooledBytes.copyOf(entry.value)
    const key = UnpooledBytes.copyOf(row.key)
    const header = { isSealed, revision, createRevision, lease, expiresAt, bytes: noBytes }
    this.set(text, { key, header, entry: { key, value, revision, createRevision }, valueBytes })
  }

  /** `undefined` removes the key. */
  private set(text: string, slot: Slot | undefined): void {
    const before = slot === undefined ? this.slots.delete(text) : this.slots.set(text, slot)
    this.bytes += bytesOf(text, slot) - bytesOf(text, before)
    this.openedCount += Number(typeof slot === "object") - Number(typeof before === "object")
  }
}

const entryOf = (row: StoredRow): KeyedValue => (row as OpenedRow).entry

const canServe = (slot: Slot | undefined, keysOnly: boolean): slot is OpenedRow =>
  typeof slot === "object" && (keysOnly || slot.entry.value.length === slot.valueBytes)

const endsBy = ({ until }: TextSpan, other: TextSpan): boolean =>
  other.until === undefined || !isBelow(other.until, until)

/** Returns the part of the query's span in which the page has shown every key. */
function spanOf(query: PageQuery, { nextKey }: StoredPage): TextSpan {
  const { from, until } = textSpanOf(query)
  if (nextKey === undefined) return { from, until }
  return query.reverse
    ? { from: keyText(nextKey), until }
    : { from, until: `${keyText(nextKey)}\0` }
}

function bytesOf(text: string, slot: Slot | undefined): number {
  if (slot === undefined) return 0
  const nameBytes = nameOverheadBytes + text.length
  if (typeof slot === "number") return nameBytes
  return nameBytes + rowOverheadBytes + slot.key.length + slot.entry.value.length
}
