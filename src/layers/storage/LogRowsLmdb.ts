/**
 * Stores each log entry as a record in LMDB. A small record is stored whole, and a large record is split into
 * pieces (SPEC §8).
 *
 * LMDB puts a value larger than half a page into contiguous overflow pages. Once compaction has freed some
 * pages, LMDB must search them for a contiguous run. That search gets slower as the log grows, and it delays
 * writes (see docs/internals/decisions-storage.md). A piece takes only half a page, so it fits into any free
 * page.
 *
 * If any piece cannot be written, the failure is reported. Removing an entry also removes all its pieces.
 * Proof: `test/layers/storage/LogRowsLmdb.test.ts`, `test/contracts/RaftLogStore.ts`.
 */
import type { LogIndex } from "../../domain/Ids.ts"
import { FileDamaged } from "../../domain/replication/integrity/StateDamage.ts"
import * as LmdbEnvironment from "./LmdbEnvironment.ts"
import type { LogChanges } from "./LogTables.ts"

type Table = LmdbEnvironment.TableDatabase

export interface Tables {
  /** The record or its first piece, keyed by index. */
  readonly entries: Table
  /** All pieces of a split record except the first, keyed by index and piece number. */
  readonly pieces: Table
}

/**
 * The size of a piece, chosen so that two pieces and their keys fill an LMDB page. The first piece of a split
 * record always has exactly this size.
 */
export const pieceBytes = 4_060

const indexBytes = 8

/** Buffers for LMDB keys. They can be reused, because each LMDB call copies its key (but not its value). */
const indexScratch = Buffer.allocUnsafeSlow(indexBytes)
const pieceScratch = Buffer.allocUnsafeSlow(indexBytes + 2)

function indexInto(key: Buffer, index: number): Buffer {
  key.writeUInt32BE(Math.floor(index / 2 ** 32), 0)
  key.writeUInt32BE(index % 2 ** 32, 4)
  return key
}

const entryKey = (index: number): Buffer => indexInto(indexScratch, index)

function pieceKey(index: number, number: number): Buffer {
  indexInto(pieceScratch, index).writeUInt16BE(number, indexBytes)
  return pieceScratch
}

/**
 * Returns the key at which an entry's pieces begin. The key needs its own buffer, because a range query reads
 * its bounds lazily.
 */
const piecesFrom = (index: number): Buffer => indexInto(Buffer.alloc(indexBytes), index)

function indexOf(key: Uint8Array): LogIndex {
  if (key.length < indexBytes) throw new FileDamaged("the key of an entry is too short")
  const bytes = Buffer.from(key)
  return (bytes.readUInt32BE(0) * 2 ** 32 + bytes.readUInt32BE(4)) as LogIndex
}

/** Reads the record of an entry. The caller owns the returned bytes. */
export function read({ entries, pieces }: Tables, index: LogIndex): Uint8Array | undefined {
  const first = entries.get(entryKey(index))
  if (first?.length !== pieceBytes) return first
  const parts: Array<Uint8Array> = [first]
  for (const { value } of pieces.getRange({
    start: piecesFrom(index),
    end: piecesFrom(index + 1)
  })) {
    parts.push(value)
  }
  return parts.length === 1 ? first : Buffer.concat(parts)
}

/** Returns the size of an entry, rounded up to whole pieces. Counts the pieces without reading them. */
export function bytesOf({ entries, pieces }: Tables, index: LogIndex): number {
  const firstBytes = entries.getBinaryFast(entryKey(index))?.length ?? 0
  if (firstBytes !== pieceBytes) return firstBytes
  const count = pieces.getKeysCount({ start: piecesFrom(index), end: piecesFrom(index + 1) })
  return (1 + count) * pieceBytes
}

/** Removes entries and their pieces, and returns the promises of these writes. */
export function remove(
  { entries, pieces }: Tables,
  { from, until }: NonNullable<LogChanges["remove"]>
): Set<Promise<boolean>> {
  const writes = new Set<Promise<boolean>>()
  for (let index = from as number; index < until; index++) {
    writes.add(entries.remove(entryKey(index)))
  }
  for (const key of pieces.getKeys({ start: piecesFrom(from), end: piecesFrom(until) })) {
    writes.add(pieces.remove(key))
  }
  return writes
}

/**
 * Writes entries at the end of the log. The caller must first remove any stored entries at the same indexes.
 * Returns the promises of these writes. A promise resolves to `false` if LMDB refused the write.
 */
export function put(
  tables: Tables,
  { entries, mayCut }: Pick<LogChanges, "entries" | "mayCut">
): Set<Promise<boolean>> {
  const writes = new Set<Promise<boolean>>()
  for (const { index, record } of entries) {
    const isCut = mayCut && record.length > pieceBytes
    const first = isCut ? record.subarray(0, pieceBytes) : record
    writes.add(tables.entries.put(entryKey(index), first))
    if (isCut) putPieces(tables.pieces, index, record, writes)
  }
  return writes
}

function putPieces(
  pieces: Table,
  index: LogIndex,
  record: Buffer,
  writes: Set<Promise<boolean>>
): void {
  // The type declarations of lmdb-js list these options only for `putSync`.
  const table: Appending = pieces as never
  const options = { append: canAppend(pieces, index) }
  for (let from = pieceBytes, number = 1; from < record.length; from += pieceBytes, number++) {
    const piece = record.subarray(from, from + pieceBytes)
    writes.add(table.put(pieceKey(index, number), piece, options))
  }
}

interface Appending {
  readonly put: (
    key: Uint8Array,
    value: Uint8Array,
    options: { readonly append: boolean }
  ) => Promise<boolean>
}

/**
 * Returns whether the entry's pieces sort after all stored pieces. Only then can they be written with LMDB's
 * `append` option, which fills pages completely.
 */
const canAppend = (pieces: Table, index: LogIndex): boolean =>
  (edgeOf(pieces, { isLast: true }) ?? 0) < index

/** Returns the log index that is encoded in the table's first or last key. */
function edgeOf(table: Table, { isLast }: { readonly isLast: boolean }): LogIndex | undefined {
  for (const key of table.getKeys({ reverse: isLast, limit: 1 })) return indexOf(key)
  return undefined
}

export function extentOf({ entries, pieces }: Tables) {
  const first = edgeOf(entries, { isLast: false })
  const last = edgeOf(entries, { isLast: true })
  if (first === undefined || last === undefined) return undefined
  const bytes = LmdbEnvironment.treeBytesOf(entries) + LmdbEnvironment.treeBytesOf(pieces)
  return { first, last, count: LmdbEnvironment.rowCountOf(entries), bytes }
}
