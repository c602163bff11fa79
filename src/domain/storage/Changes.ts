/**
 * An in-memory overlay of changes to the state's tables. The changes belong either to an open transaction, or
 * to commits that are not on disk yet. `OverlayReader` reads through them.
 *
 * Proof: `Changes.test.ts`.
 */
import { asBuffer } from "../base/bytes/ByteReader.ts"
import { invariant } from "../Invariant.ts"
import { Gaps } from "./Gaps.ts"
import { SortedMap, type TextSpan } from "./SortedMap.ts"
import { assertKey, type KeyRange, type Table, tables } from "./StateTransaction.ts"

/** Converts a key to a string with one character per byte, so that strings sort like unsigned bytes. */
export const keyText = (key: Uint8Array): string => asBuffer(key).toString("latin1")

export const textSpanOf = ({ from, until }: KeyRange): TextSpan => ({
  from: from === undefined ? "" : keyText(from),
  until: until && keyText(until)
})

/** The inverse of {@link textSpanOf}. */
export const boundsOf = ({ from, until }: TextSpan): KeyRange => ({
  from: Buffer.from(from, "latin1"),
  until: until === undefined ? undefined : Buffer.from(until, "latin1")
})

/** A change of one key. `value` is `undefined` if the key is removed. */
export interface Change {
  readonly key: Uint8Array
  readonly value: Uint8Array | undefined
  /** The length of a `LateChange`'s value, available without computing the value. */
  readonly length?: number
}

/**
 * A change whose value is computed only when it is first read or written to disk. This saves work if every
 * log entry writes the same key, because most of those values are overwritten before they are needed.
 */
export class LateChange implements Change {
  readonly key: Uint8Array
  readonly length: number
  private make: (() => Uint8Array) | undefined
  private cache: Uint8Array | undefined = undefined

  /** `make` must return `length` bytes, and must not depend on anything that changes later. */
  constructor(key: Uint8Array, length: number, make: () => Uint8Array) {
    this.key = key
    this.length = length
    this.make = make
  }

  get value(): Uint8Array {
    if (this.cache !== undefined) return this.cache
    const value = this.make!()
    invariant(value.length === this.length, "a late value has its declared length")
    this.cache = value
    this.make = undefined
    return value
  }
}

/** Does not compute the value of a `LateChange`. */
export const isRemoval = (change: Change): boolean =>
  change.length === undefined && change.value === undefined

/** The changes to one table. Mutable. Keys are sorted lazily, when a range is read. */
export class TableChanges {
  readonly byText = new Map<string, Change>()
  /** The spans in which these changes are known to hide every row below them. */
  readonly gaps = new Gaps()
  private readonly written = new SortedMap<true>()
  /** Kept apart from `written`, so that a range does not walk over them. */
  private readonly removed = new SortedMap<true>()
  /** The keys that are not yet in the right one of those two maps. */
  private readonly unsorted = new Set<string>()

  /** Returns the change that it replaces. */
  set(text: string, change: Change): Change | undefined {
    const before = this.byText.get(text)
    if (before === undefined || isRemoval(before) !== isRemoval(change)) this.unsorted.add(text)
    this.byText.set(text, change)
    return before
  }

  hasAnyIn(span: TextSpan): boolean {
    this.sort()
    return !this.written.within(span).next().done || !this.removed.within(span).next().done
  }

  /** Yields the changes that are not removals. Consume them before you make another change. */
  *writesIn(span: TextSpan, reverse: boolean | undefined): Generator<readonly [string, Change]> {
    this.sort()
    for (const [text] of this.written.within(span, reverse)) yield [text, this.byText.get(text)!]
  }

  private sort(): void {
    if (this.unsorted.size === 0) return
    for (const text of this.unsorted) {
      const isRemoved = isRemoval(this.byText.get(text)!)
      const [right, wrong] = isRemoved ? [this.removed, this.written] : [this.written, this.removed]
      right.set(text, true)
      wrong.delete(text)
    }
    this.unsorted.clear()
  }
}

/** Holds the newest change to each key. Mutable. It neither copies nor modifies the bytes it receives. */
export class Changes {
  private readonly byTable = new Map<Table, TableChanges>()
  private byteCount = 0
  private keyCount = 0

  /** The total size of the keys and values. */
  get bytes(): number {
    return this.byteCount
  }

  /** The number of changed keys. */
  get count(): number {
    return this.keyCount
  }

  get isEmpty(): boolean {
    return this.byTable.size === 0
  }

  has(table: Table): boolean {
    return this.byTable.has(table)
  }

  find(table: Table, text: string): Change | undefined {
    return this.byTable.get(table)?.byText.get(text)
  }

  set(table: Table, text: string, change: Change): void {
    let changes = this.byTable.get(table)
    if (changes === undefined) {
      changes = new TableChanges()
      this.byTable.set(table, changes)
    }
    const before = changes.set(text, change)
    if (before === undefined) this.keyCount += 1
    this.byteCount += bytesOf(change) - bytesOf(before)
  }

  /** Adds the changes from `later`. If both sets change the same key, the change from `later` wins. */
  add(later: Changes): void {
    for (const [table, changes] of later.byTable) {
      for (const [text, change] of changes.byText) this.set(table, text, change)
    }
  }

  forEach(visit: (table: Table, text: string, change: Change) => void): void {
    for (const table of tables) {
      for (const [text, change] of this.byTable.get(table)?.byText ?? []) visit(table, text, change)
    }
  }

  of(table: Table): TableChanges | undefined {
    return this.byTable.get(table)
  }
}

/** Adds rows to `changes`, and returns it. If two rows have the same key, the later row wins. */
export function changesOf(
  rows: ReadonlyArray<Change & { readonly table: Table }>,
  changes: Changes = new Changes()
): Changes {
  for (const { key, table, value } of rows) {
    assertKey(key)
    changes.set(table, keyText(key), { key, value })
  }
  return changes
}

const bytesOf = (change: Change | undefined): number =>
  change === undefined ? 0 : change.key.length + (change.length ?? change.value?.length ?? 0)
