/**
 * Reads the tables of a state file whose checksums cover the stored keys (SPEC §8).
 *
 * A row whose key is damaged looks absent, and can mislead the search for other keys. Such a search always
 * ends next to the damaged row. So a miss, and each end of a range, verifies the rows on both sides.
 * Proof: `RowChecksum.test.ts`, `test/layers/replication/integrity/DamagedReplay.test.ts`.
 */
import type { GroupId } from "../../Ids.ts"
import { invariant } from "../../Invariant.ts"
import {
  aboveAll,
  behind,
  isEmptyRange,
  isTolerated,
  type KeyRange,
  type Row,
  type StateReader,
  type Table,
  taken
} from "../../storage/StateTransaction.ts"
import * as RowChecksum from "./RowChecksum.ts"
import type { StoredReader, Walk } from "./StoredRows.ts"

/** How the rows of a table are verified. */
export type Check = Pick<typeof RowChecksum, "hasSoundHead" | "read" | "verified">

/**
 * The check of a table of records. A record has one checksum for its key and its body, so all its damage
 * counts as damage to the head. A record that a lookup finds is verified when it is decoded.
 */
export const ofRecords = (isSound: (row: Row) => boolean): Check => ({
  hasSoundHead: (_table, row) => isSound(row),
  verified: (_table, row) => (isSound(row) ? row : { ...row, damage: "head" }),
  read: (stored, table, key, bytesMax) => {
    const value = stored.get(table, key, bytesMax)
    return value && { key, value }
  }
})

/** Even a tolerant read throws after this many consecutive rows that are damaged or out of place. */
const strayRowsMax = 4_096

const noKey = new Uint8Array(0)

export class CheckedReader implements StateReader {
  private readonly stored: StoredReader
  private readonly walk: Walk
  private readonly groupId: GroupId
  private readonly check: Check

  constructor(stored: StoredReader, groupId: GroupId, check: Check) {
    invariant(stored.walk !== undefined, "a state file can be walked")
    this.check = check
    this.stored = stored
    this.walk = stored.walk
    this.groupId = groupId
  }

  get(table: Table, key: Uint8Array, bytesMax?: number): Uint8Array | undefined {
    const row = this.check.read(this.stored, table, key, bytesMax)
    if (row !== undefined) return row.damage === undefined ? row.value : this.refuse(table)
    this.verifyNeighbour(table, key, "down")
    this.verifyNeighbour(table, key, "up")
    return undefined
  }

  range(table: Table, range: KeyRange): ReadonlyArray<Row> {
    if (isEmptyRange(range)) return []
    return taken(range.reverse ? this.rowsDown(table, range) : this.rowsIn(table, range), range)
  }

  private verifyNeighbour(table: Table, key: Uint8Array, direction: "up" | "down"): void {
    const [row] = this.walk(table, key, direction)
    if (row === undefined) return
    const isInOrder = direction === "up" ? isBelow(key, row.key) : isBelow(row.key, key)
    if (!isInOrder || !this.check.hasSoundHead(table, row)) this.refuse(table)
  }

  private *rowsIn(table: Table, range: KeyRange): Generator<Row> {
    const { from = noKey, isTolerant, until } = range
    for (const row of isTolerant ? this.tolerantRows(table, from) : this.strictRows(table, from)) {
      if (until !== undefined && !isBelow(row.lost?.from ?? row.key, until)) return
      if (isTolerant && isBelow(row.key, from)) continue
      yield isTolerated(row, range) ? row : this.refuse(table)
    }
  }

  /** Verifies the row at or above `until`, and the row below `from`, because either may be out of place. */
  private *rowsDown(table: Table, range: KeyRange): Generator<Row> {
    const { from = noKey, until = aboveAll } = range
    const [above] = this.walk(table, until, "up")
    if (above && (isBelow(above.key, until) || !this.check.hasSoundHead(table, above)))
      this.refuse(table)
    let previous = behind(until)
    for (const stored of this.walk(table, until, "down")) {
      const row = this.check.verified(table, stored)
      if (!isBelow(row.key, previous) || row.damage === "head") this.refuse(table)
      if (isBelow(row.key, from)) return
      previous = row.key
      if (!isEqual(row.key, until)) yield isTolerated(row, range) ? row : this.refuse(table)
    }
  }

  /** Throws at a damaged head, because that row's key cannot show whether the row is in the range. */
  private *strictRows(table: Table, from: Uint8Array): Generator<Row> {
    const verifyStart = (first?: Row) => {
      if (from.length === 0 || (first !== undefined && isEqual(first.key, from))) return
      this.verifyNeighbour(table, from, "down")
    }
    let previous: Uint8Array | undefined
    for (const stored of this.walk(table, from, "up")) {
      const row = this.check.verified(table, stored)
      const isInOrder = previous ? isBelow(previous, row.key) : !isBelow(row.key, from)
      if (!isInOrder || row.damage === "head") this.refuse(table)
      if (previous === undefined) verifyStart(row)
      previous = row.key
      yield row
    }
    if (previous === undefined) verifyStart()
  }

  /**
   * Yields ascending keys, so that the caller can continue behind any row. A damaged key that does not fit
   * between its neighbours is replaced by the first key that does.
   */
  private *tolerantRows(table: Table, from: Uint8Array): Generator<Row> {
    let previous: Uint8Array = noKey
    const strays: Array<Row> = []
    function* straysBelow(next: Uint8Array | undefined): Generator<Row> {
      const fits = (key: Uint8Array) => isBelow(previous, key) && (!next || isBelow(key, next))
      for (const { key, value } of strays.splice(0)) {
        const place = fits(key) ? key : behind(previous)
        if (!fits(place)) return
        previous = place
        yield { key: place, value, damage: "head" }
      }
    }
    for (const stored of this.rowsAround(table, from)) {
      const row = stored.lost ? stored : this.check.verified(table, stored)
      if ((row.damage === "head" && !row.lost) || !isBelow(previous, row.key)) {
        if (strays.push(row) > strayRowsMax) this.refuse(table)
        continue
      }
      if (strays.length > 0) yield* straysBelow(row.key)
      previous = row.key
      yield row
    }
    yield* straysBelow(undefined)
  }

  /** Starts at a sound row below `from`, because a misled search may have passed rows of the range. */
  private *rowsAround(table: Table, from: Uint8Array): Generator<Row> {
    const earlier: Array<Row> = []
    for (const row of from.length === 0 ? [] : this.walk(table, from, "down", true)) {
      if (earlier.push(row) > strayRowsMax) this.refuse(table)
      if (isBelow(row.key, from) && this.check.hasSoundHead(table, row)) break
    }
    let [shared] = earlier
    yield* earlier.reverse()
    for (const row of this.walk(table, from, "up", true)) {
      // Both walks start with the same row if the search finds `from`.
      if (!shared || !isEqual(row.key, shared.key) || !isEqual(row.value, shared.value)) yield row
      shared = undefined
    }
  }

  private refuse(table: Table): never {
    throw RowChecksum.mismatch(table, this.groupId)
  }
}

const isEqual = (a: Uint8Array, b: Uint8Array): boolean => Buffer.compare(a, b) === 0
const isBelow = (a: Uint8Array, b: Uint8Array): boolean => Buffer.compare(a, b) < 0
