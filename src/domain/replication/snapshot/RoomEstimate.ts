/**
 * Estimates the disk space that the sealing copy of a state needs, from the size of each row (SPEC §18).
 *
 * A state's totals cannot tell. Values of 4,200 and of 8,150 bytes take one page each, but only the larger
 * ones take two once they are sealed. The factors describe how LMDB splits pages.
 * Proof: `test/layers/encryption/cleanup/RoomEstimate.test.ts`, which compares the estimate with real files.
 */
import * as Envelope from "../../encryption/Envelope.ts"
import * as NameNode from "../../encryption/names/NameNode.ts"
import * as RowChecksum from "../../encryption/names/RowChecksum.ts"
import * as StoredRows from "../../encryption/names/StoredRows.ts"
import * as Limits from "../../Limits.ts"
import type { Row } from "../../storage/StateTransaction.ts"
import * as Value from "../../store/kv/Value.ts"

/** What is left to do on a member. */
export interface Work {
  /** The scrub will seal the plaintext values. */
  readonly sealsValues: boolean
  /** The scrub will copy a plaintext file into a sealed file. */
  readonly sealsNames: boolean
  /** The present file is sealed already. Its copy gives the rows new random ids. */
  readonly hasSealedNames: boolean
}

/** A size that is certainly between two bounds. */
export interface Bounds {
  readonly min: number
  readonly max: number
}

export interface Estimate {
  /** The most that the scrub writes, beyond the fixed reserve. */
  readonly diskBytes: number
  /** The size that the store's quota limits. `max` also covers the present file. */
  readonly dataBytes: Bounds
  /** The likely value of that size after the scrub: the middle of the bounds of the new file alone. */
  readonly dataBytesLikely: number
  /** The worst case of that size in the new file. */
  readonly dataBytesPeak: number
}

/** The space for rows in a page. */
const pageBytes = Limits.lmdbPageBytes - 24
/** LMDB's header of a row, its entry in the page's index, and its padding. */
const rowHeadBytes = 11
/** The value of a larger row gets pages of its own. */
const inlineBytesMax = 4_080
/** The size of a pointer to such pages. */
const pointerBytes = 24
/** `NameTree` fills a node until its entries reach the target, unless they would pass the maximum. */
const nameNodeBytes = { target: 1_730, max: 1_977 }

// The factors below are fitted to real files, not derived. The quotes name the shapes of data in
// `RoomEstimate.test.ts` that exercise a factor.

/** An allowance for a copy whose values do not fill its pages as they filled the old ones. */
const copyFactor = 1.25
/** An allowance for branch pages, which the sums leave out (`QuotaPeak.test.ts`). */
const branchFactor = 1.03
/** A table takes whole pages, however few rows it has. That matters in a small store. */
const smallTablesBytes = 6 * Limits.lmdbPageBytes
/** If no more rows fit in a page, a split can leave each alone ("values that no longer share a page"). */
const largeRowsInPageMax = 2
/** How many medium rows fit in a page ("values of 1 KiB", and name nodes). More are small ("tokens"). */
const mediumRowsInPage = { min: 4, max: 10 }
/** The least space for a byte under random ids: pages are 2/3 full of small rows, and 87 % full of others. */
const scatterFactorMin = { small: 1.5, other: 1.15 }
/** The most space for such a byte: pages are 59 % full of medium rows, else half full, as after a split. */
const scatterFactorMax = { medium: 1.7, other: 2 }

/** The most space that a copy of a state needs if its names stay as they are. */
export const copyBytesOf = (usedBytes: number): number => Math.ceil(copyFactor * usedBytes)

/** The most space that tables take whose rows fill `rowBytes` of pages. */
const fileBytesOf = (rowBytes: number): number =>
  Math.ceil(branchFactor * rowBytes) + smallTablesBytes

/** Adds up the rows of one table, which must arrive in their stored order. Mutable. */
export class TableEstimate {
  /** The table in the new file. */
  readonly copyBytes = { min: 0, max: 0 }
  /** Stands in for `copyBytes.max` in the likely size and the peak, if the names stay in plaintext. */
  orderedCopyBytesMax = 0
  /** The table's names in the new file. */
  readonly nameBytes = { min: 0, max: 0 }
  private readonly table: StoredRows.StoredTable
  private readonly work: Work

  constructor(table: StoredRows.StoredTable, work: Work) {
    this.table = table
    this.work = work
  }

  /** The row's value has no checksums. */
  add({ key, value }: Row): void {
    const { hasSealedNames, sealsNames, sealsValues } = this.work
    const isNamed = StoredRows.prefixOf(this.table) !== 0
    const isSealed = sealsValues && this.mayBePlaintext(value)
    const valueBytes = value.length + (isSealed ? Envelope.overheadBytes : 0)
    const checksumBytes = isNamed ? RowChecksum.overheadBytes : 0
    const after = placeOf(key.length, valueBytes + checksumBytes)
    if (!sealsNames && !hasSealedNames) {
      // The rows arrive in order, so a split moves only the last row out of a full page.
      const rowsInPage = Math.max(1, Math.floor(pageBytes / after.leafBytes) - 1)
      this.copyBytes.min += after.leafBytes + after.ownBytes
      this.orderedCopyBytesMax += Limits.lmdbPageBytes / rowsInPage + after.ownBytes
      return
    }
    const copy = placeOf(isNamed ? NameNode.idBytes : key.length, valueBytes + checksumBytes)
    addScattered(this.copyBytes, copy.leafBytes, 1)
    this.copyBytes.min += copy.ownBytes
    this.copyBytes.max += copy.ownBytes
    if (isNamed && sealsNames) this.addName(key.length)
  }

  private mayBePlaintext(value: Uint8Array): boolean {
    if (this.table === "sessions") return true
    return (this.table === "kv" || this.table === "history") && !Value.isSealedIn(value)
  }

  /** A tree with `count` entries in each node has one node for `count - 1` names, with its branches. */
  private addName(keyBytes: number): void {
    const entryBytes = keyBytes + NameNode.leafDataBytes + 3
    const { max, target } = nameNodeBytes
    const count = Math.max(
      2,
      Math.min(Math.round(target / entryBytes), Math.floor(max / entryBytes))
    )
    const rowBytes = rowHeadBytes + NameNode.idBytes + Envelope.overheadBytes + count * entryBytes
    addScattered(this.nameBytes, rowBytes, 1 / (count - 1))
  }
}

interface Place {
  /** The row's part of a page that it shares with other rows. */
  readonly leafBytes: number
  /** The pages that hold only this row's value. */
  readonly ownBytes: number
}

function placeOf(keyBytes: number, valueBytes: number): Place {
  const leafBytes = rowHeadBytes + keyBytes + valueBytes
  if (leafBytes <= inlineBytesMax) return { leafBytes, ownBytes: 0 }
  const pageCount = Math.ceil(
    (Limits.lmdbPageBytes - pageBytes + valueBytes) / Limits.lmdbPageBytes
  )
  return {
    leafBytes: rowHeadBytes + keyBytes + pointerBytes,
    ownBytes: pageCount * Limits.lmdbPageBytes
  }
}

/** Adds the space of `share` rows that are stored under random ids, which leaves pages partly empty. */
function addScattered(sum: { min: number; max: number }, rowBytes: number, share: number): void {
  const rowsInPage = Math.floor(pageBytes / rowBytes)
  const isLarge = rowsInPage <= largeRowsInPageMax
  const isSmall = rowsInPage > mediumRowsInPage.max
  const isMedium = !isSmall && rowsInPage >= mediumRowsInPage.min
  const factorMax = isMedium ? scatterFactorMax.medium : scatterFactorMax.other
  sum.min += share * (isSmall ? scatterFactorMin.small : scatterFactorMin.other) * rowBytes
  sum.max += share * (isLarge ? Limits.lmdbPageBytes : factorMax * rowBytes)
}

/** The tables that the quota leaves out. Their names count, because all names share one tree. */
const retained: ReadonlyArray<StoredRows.StoredTable> = ["history", "sessions"]

/** `size` is the present size of the whole state, and of the part that the quota limits. */
export function of(
  tables: ReadonlyMap<StoredRows.StoredTable, TableEstimate>,
  size: { readonly usedBytes: number; readonly dataBytes: number }
): Estimate {
  const sum = (bytesOf: (table: TableEstimate, isData: boolean) => number) =>
    Math.ceil(
      [...tables].reduce((all, [name, table]) => all + bytesOf(table, !retained.includes(name)), 0)
    )
  const dataCopy = (bound: keyof Bounds) =>
    sum((table, isData) => table.nameBytes[bound] + (isData ? table.copyBytes[bound] : 0))
  const finalBytesMax =
    dataCopy("max") + sum((table, isData) => (isData ? table.orderedCopyBytesMax : 0))
  const dataBytesPeak = fileBytesOf(finalBytesMax)
  const rowBytes = sum(
    (table) => table.copyBytes.max + table.orderedCopyBytesMax + table.nameBytes.max
  )
  return {
    // The plan of every scrub asks for `copyBytesOf`, so less would end in a refusal after the cutover.
    diskBytes: Math.max(copyBytesOf(size.usedBytes), fileBytesOf(rowBytes)),
    dataBytes: { min: dataCopy("min"), max: Math.max(dataBytesPeak, copyBytesOf(size.dataBytes)) },
    dataBytesLikely: Math.ceil((dataCopy("min") + finalBytesMax) / 2),
    dataBytesPeak
  }
}
