/**
 * Reads a sealed state file as if it were a plaintext file (SPEC §8). To read a key, the reader looks up the
 * key's name in the name tree. The tree returns the id of the row to read.
 *
 * For each name, the tree stores `rowId` (6 bytes) and then `created` (7 bytes). For a key in the table `kv`,
 * `created` is the revision that created the key. `created` is 0 for a key in another table, for a key with a
 * lease or a deadline, and for a value with a damaged header.
 *
 * If a tree node is damaged or a row is missing, the reader throws `RecordCorrupted` instead of reporting a
 * missing key. Proof: `StateFile.test.ts`.
 */

import { RecordCorrupted } from "../../base/bytes/Errors.ts"
import type { Revision } from "../../Ids.ts"
import {
  assertKey,
  isEmptyRange,
  isTolerated,
  type KeyRange,
  keyBytesMax,
  type Row,
  type StateReader,
  type Table,
  taken
} from "../../storage/StateTransaction.ts"
import { isSealedRecord, type NameKeys } from "./NameKeys.ts"
import { encodeId, idBytes, leafDataBytes } from "./NameNode.ts"
import * as NameTree from "./NameTree.ts"
import { NodeCache } from "./NodeCache.ts"
import * as RowChecksum from "./RowChecksum.ts"
import { isPrivate, nameOf, prefixOf, privateTables, type StoredReader } from "./StoredRows.ts"

export const rowIdIn = (data: Buffer): Buffer => data.subarray(0, idBytes)

/**
 * Reads the field `created` from the data that the tree stores for a name. The field has 7 bytes, but a
 * revision needs only 6 (48 bits), so the first byte is skipped.
 */
export const createdIn = (data: Buffer): number => data.readUIntBE(idBytes + 1, 6)

export function leafDataOf(rowId: Uint8Array, created: number): Buffer {
  const data = Buffer.allocUnsafe(leafDataBytes)
  data.set(rowId)
  data[idBytes] = 0
  data.writeUIntBE(created, idBytes + 1, 6)
  return data
}

/**
 * Reads a sealed file, either live or as it was at one point in time. Each reader needs its own node cache,
 * because the same node id can have different content at different times.
 */
export class SealedReader implements StateReader {
  readonly cache: NodeCache
  keys: NameKeys
  /**
   * The new content of each tree node that the current write has changed, or `undefined` for a removed node.
   * Reads look here first, because the disk returns the old content until the write is durable.
   */
  readonly pending = new Map<number, Buffer | undefined>()
  /** The ids of the rows that the current write adds. The tree refers to them before they are on disk. */
  readonly unwritten = new Set<number>()
  /**
   * True during the write that converts a plaintext file to a sealed file. Until that write ends, the disk
   * can still return plaintext records.
   */
  isConverting = false
  hasChecksums = false
  private readonly stored: StoredReader

  constructor(stored: StoredReader, keys: NameKeys, cacheBytes: number) {
    this.stored = stored
    this.keys = keys
    this.cache = new NodeCache(cacheBytes)
  }

  readonly nodes: NameTree.Nodes = {
    get: (id) => {
      const cached = this.pending.get(id) ?? this.cache.get(id)
      if (cached !== undefined) return cached
      const node = this.storedNode(id)
      this.cache.set(id, node)
      return node
    }
  }

  /** A tolerant read looks for damage, which the cache would hide. */
  private readonly uncachedNodes: NameTree.Nodes = {
    get: (id) => this.pending.get(id) ?? this.storedNode(id)
  }

  private storedNode(id: number): Buffer {
    const row = this.stored.get("names", encodeId(id)) ?? this.refuseMissing(`names/${id}`)
    return this.keys.openNode(id, row)
  }

  get(table: Table, key: Uint8Array, bytesMax?: number): Uint8Array | undefined {
    assertKey(key)
    const prefix = prefixOf(table)
    if (prefix !== 0) {
      const data = NameTree.find(this.nodes, nameOf(prefix, key))
      return data && this.rowOf(table, data, strict, bytesMax)?.value
    }
    if (!isPrivate(table, key)) return this.stored.get(table, key, bytesMax)
    const value = this.stored.get(table, key)
    return value && this.opened(table, { key, value }).value
  }

  readonly createRevisionOf = (key: Uint8Array): Revision | "absent" | undefined => {
    const data = NameTree.find(this.nodes, nameOf(prefixOf("kv"), key))
    if (data === undefined) return "absent"
    const created = createdIn(data)
    return created === 0 ? undefined : (created as Revision)
  }

  range(table: Table, range: KeyRange): ReadonlyArray<Row> {
    const prefix = prefixOf(table)
    if (prefix !== 0) return isEmptyRange(range) ? [] : this.namedRange(table, prefix, range)
    if (!privateTables.includes(table)) return this.stored.range(table, range)
    // Read all rows in the range, which is cheap because these tables are small. Apply the limits after
    // decryption, because the limits refer to plaintext records, which are shorter than sealed records.
    const rows = this.stored.range(table, { from: range.from, until: range.until })
    const open = (row: Row) => (isPrivate(table, row.key) ? this.opened(table, row) : row)
    return taken(rows.map(open), range)
  }

  private namedRange(table: Table, prefix: number, range: KeyRange): ReadonlyArray<Row> {
    const { bytesMax = Number.POSITIVE_INFINITY, from = noKey, limit, until } = range
    const start = nameOf(prefix, from)
    const end = until === undefined ? Buffer.of(prefix + 1) : nameOf(prefix, until)
    const rows: Array<Row> = []
    let bytes = 0
    const add = (row: Row): boolean => {
      bytes += row.key.length + row.value.length
      return rows.push(row) !== limit && bytes < bytesMax
    }
    const visit = (name: Buffer, data: Buffer): boolean => {
      if (name[0] !== prefix || (until !== undefined && name.compare(end) >= 0)) return false
      const key = Buffer.from(name.subarray(1))
      const row = range.isHidden?.(key) ? { value: noKey } : this.rowOf(table, data, range)
      return row === undefined || add({ ...row, key })
    }
    if (range.reverse) {
      NameTree.scanDown(this.nodes, { from: start, until: end }, visit)
      return rows
    }
    const nodes = range.isTolerant ? this.uncachedNodes : this.nodes
    NameTree.scan(nodes, start, visit, (bounds, error) => {
      if (bounds.from.compare(end) >= 0) return false
      if (!range.isTolerant) throw error
      const row = lostRowOf(bounds, { start, end })
      return Buffer.compare(row.key, from) < 0 || add(row)
    })
    return rows
  }

  /**
   * Reads the row whose id is in `data`. Returns `undefined` for a new row that is not on disk yet. The state
   * store still finds such a row, because it also searches the changes that it keeps in memory.
   */
  private rowOf(table: Table, data: Buffer, range: KeyRange, bytesMax?: number): Row | undefined {
    const rowId = rowIdIn(data)
    let row: Row | undefined
    try {
      row = this.storedRow(table, rowId, bytesMax)
    } catch (error) {
      if (!range.isTolerant || !(error instanceof RecordCorrupted)) throw error
      return { key: rowId, value: noKey, damage: "head", isOnDamagedPage: true }
    }
    if (row !== undefined) {
      if (isTolerated(row, range)) return row
      throw RowChecksum.mismatch(table, this.keys.groupId)
    }
    if (this.unwritten.has(rowId.readUIntBE(0, idBytes))) return undefined
    if (range.isTolerant) return { key: rowId, value: noKey, damage: "head" }
    return this.refuseMissing(`${table}/${rowId.toString("hex")}`)
  }

  private storedRow(table: Table, key: Buffer, bytesMax?: number): Row | undefined {
    if (this.hasChecksums) return RowChecksum.read(this.stored, table, key, bytesMax)
    const value = this.stored.get(table, key, bytesMax)
    return value && { key, value }
  }

  private opened(table: Table, row: Row): Row {
    if (this.isConverting && !isSealedRecord(row.value)) return row
    return { key: row.key, value: this.keys.openRecord(table, row.key, row.value) }
  }

  private refuseMissing(record: string): never {
    throw new RecordCorrupted({ record, groupId: this.keys.groupId, reason: "missing" })
  }
}

const noKey = new Uint8Array(0)
const strict: KeyRange = {}

/** Returns the row that stands for the names of a damaged node within `[start, end)`. */
function lostRowOf(
  bounds: NameTree.Bounds,
  { end, start }: { readonly start: Buffer; readonly end: Buffer }
): Row {
  const from = bounds.from.compare(start) > 0 ? bounds.from : start
  const until = bounds.until !== undefined && bounds.until.compare(end) < 0 ? bounds.until : end
  const lost = {
    from: Buffer.from(from.subarray(1)),
    until: until[0] === start[0] ? Buffer.from(until.subarray(1)) : undefined
  }
  return { key: lastNameBelow(until).subarray(1), value: noKey, damage: "head", lost }
}

/** No stored name lies between the result and `name`. */
function lastNameBelow(name: Buffer): Buffer {
  if (name.at(-1) === 0) return Buffer.from(name.subarray(0, -1))
  const last = Buffer.alloc(Math.max(keyBytesMax, name.length), 0xff)
  last.set(name)
  last[name.length - 1]! -= 1
  return last
}
