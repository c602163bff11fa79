/**
 * The tables of the state database, and the interfaces for reading and writing them (SPEC §8).
 *
 * This is only the contract. The LMDB and memory stores implement it; the applier and the value store use it.
 *
 * Proof: `test/contracts/StateStore.ts`.
 */
import type { Revision } from "../Ids.ts"
import { invariant } from "../Invariant.ts"

/** The names of the state's tables. In each table, keys are compared as unsigned bytes. */
export const tables = [
  ...["kv", "sidecar", "writers", "members", "sessions", "applied"],
  ...["leases", "history"]
] as const
/** The name of a table of the replicated state. */
export type Table = (typeof tables)[number]

/** Selects the keys in `[from, until)` in order, up to `limit` rows or `bytesMax` bytes. */
export interface KeyRange {
  readonly from?: Uint8Array | undefined
  readonly until?: Uint8Array | undefined
  readonly limit?: number | undefined
  /** Reading stops once the keys and values reach this many bytes. The last row may take the total higher. */
  readonly bytesMax?: number | undefined
  /** If true, a damaged row is returned with the field `damage`. Otherwise it throws `RecordCorrupted`. */
  readonly isTolerant?: boolean | undefined
  /** Tolerates only a damaged `body`, so the keys and lengths of the rows are equal on all members. */
  readonly toleratesBody?: boolean | undefined
  /** Reads downwards from `until`. Only for the table `kv`, and never with `isTolerant`. */
  readonly reverse?: boolean | undefined
  /** Selects the rows whose values the caller will not use. The store may return them with empty values. */
  readonly isHidden?: ((key: Uint8Array) => boolean) | undefined
}

export interface Row {
  readonly key: Uint8Array
  readonly value: Uint8Array
  /** Set only in a tolerant read. After damage to the `head`, even the key and the length may be wrong. */
  readonly damage?: "head" | "body" | undefined
  /** Such a row can be neither overwritten nor removed. */
  readonly isOnDamagedPage?: true
  /**
   * Set if this row stands for an unreadable part of the name tree: any keys in `[from, until)` are lost.
   * The row's `key` is then only a position behind which to continue.
   */
  readonly lost?: Pick<KeyRange, "from" | "until"> | undefined
}

/** Returns whether a read of `range` may return this row. */
export const isTolerated = ({ damage }: Row, range: KeyRange): boolean =>
  damage === undefined ||
  range.isTolerant === true ||
  (damage === "body" && range.toleratesBody === true)

/** Reads the tables of the state, synchronously. */
export interface StateReader {
  /**
   * Returns the value, or `undefined` if the key does not exist. The caller may keep or modify the bytes.
   * With `bytesMax`, the store may return only that many leading bytes, and verify only the value's header.
   */
  readonly get: (table: Table, key: Uint8Array, bytesMax?: number) => Uint8Array | undefined
  /**
   * Returns the rows in the range. Always set a limit, because all rows are copied into memory at once.
   * Copying lets LMDB reuse its pages as soon as the call returns.
   */
  readonly range: (table: Table, range: KeyRange) => ReadonlyArray<Row>
  /**
   * An optional shortcut: returns the revision at which a key in `kv` was created, without reading the key's
   * row. Returns `"absent"` if the key does not exist. Returns `undefined` if the caller must read the row
   * after all, for example because the key has a lease.
   */
  readonly createRevisionOf?: ((key: Uint8Array) => Revision | "absent" | undefined) | undefined
}

/** A transaction can read its own writes. The store takes ownership of the bytes that you write. */
export interface StateTransaction extends StateReader {
  /** Writes a row. The key must have 1 to 1,100 bytes (LMDB allows 1,978). */
  readonly put: (table: Table, key: Uint8Array, value: Uint8Array) => void
  /**
   * Like `put`, but calls `make` to compute the value only when the value is first needed. `make` must return
   * `length` bytes, and must not depend on anything that can change in the meantime.
   */
  readonly putLate: (table: Table, key: Uint8Array, length: number, make: () => Uint8Array) => void
  /** Removing a key that does not exist is not an error. */
  readonly remove: (table: Table, key: Uint8Array) => void
}

/** The maximum size of a key in any table. */
export const keyBytesMax = 1100

/**
 * Asserts that a key has a valid length. Every store calls this function, so that all stores behave like
 * LMDB.
 */
export function assertKey(key: Uint8Array): void {
  invariant(key.length >= 1 && key.length <= keyBytesMax, "a key of the state has 1 to 1,100 bytes")
}

/** Returns whether the range cannot contain any key. */
export const isEmptyRange = ({ from, until, limit }: KeyRange): boolean =>
  (limit !== undefined && limit <= 0) ||
  (until !== undefined && Buffer.compare(from ?? empty, until) >= 0)

const empty = new Uint8Array(0)

/** Returns the smallest possible key after `key`. Use it as the start of the next page of a range. */
export const behind = (key: Uint8Array): Uint8Array => Buffer.concat([key, zero])

const zero = Buffer.of(0)

/** Returns the bounds of the keys that a read of `range` meets after `key`. */
export const restOf = <Range extends KeyRange>(range: Range, key: Uint8Array): Range =>
  range.reverse ? { ...range, until: key } : { ...range, from: behind(key) }

/** Returns whether the key lies outside the bound at which the read starts. */
export const isBeforeStart = ({ from, reverse, until }: KeyRange, key: Uint8Array): boolean =>
  reverse
    ? until !== undefined && Buffer.compare(key, until) >= 0
    : from !== undefined && Buffer.compare(key, from) < 0

/** Sorts after every key of the state. */
export const aboveAll: Uint8Array = new Uint8Array(keyBytesMax + 1).fill(0xff)

/** Returns rows from the start of `rows`, until the range's `limit` or `bytesMax` is reached. */
export function taken(rows: Iterable<Row>, { limit, bytesMax }: KeyRange): ReadonlyArray<Row> {
  const page: Array<Row> = []
  let bytes = 0
  if (limit !== undefined && limit <= 0) return page
  for (const row of rows) {
    page.push(row)
    bytes += row.key.length + row.value.length
    if (page.length === limit) break
    if (bytesMax !== undefined && bytes >= bytesMax) break
  }
  return page
}
