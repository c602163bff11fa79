/**
 * Converts the changes of one write into rows for a sealed state file (SPEC §8).
 *
 * The result is one list of data rows, tree nodes and the `names` record. The caller must write the list in
 * one transaction. Only one write is in progress at a time. After a key rotation, each write also reseals
 * some tree nodes under the new key. This *sweep* continues until no tree node needs an earlier key.
 * Proof: `StateFile.test.ts`.
 */

import { behind, type Table } from "../../storage/StateTransaction.ts"
import * as Value from "../../store/kv/Value.ts"
import type { DataKey } from "../DataKey.ts"
import { headerOf, type NameKeys } from "./NameKeys.ts"
import { encodeId, idBytes } from "./NameNode.ts"
import * as NamesRecord from "./NamesRecord.ts"
import * as NameTree from "./NameTree.ts"
import { type DrawBytes, RandomIds } from "./RandomIds.ts"
import { createdIn, leafDataOf, rowIdIn, type SealedReader } from "./SealedReader.ts"
import * as StoredRows from "./StoredRows.ts"

type StoredChange = StoredRows.StoredChange

/** A change to one row, with the row's name still in plaintext. An `undefined` value removes the row. */
export interface RowChange extends StoredChange {
  readonly table: Table
}

/** A row whose name is not in the tree yet. It gets its `data` with its id. */
interface NewRow extends NameTree.NameChange {
  readonly change: RowChange
  data: Buffer | undefined
}

export interface Options {
  readonly stored: StoredRows.StoredReader
  readonly drawBytes: DrawBytes
  /**
   * The size limit of a tree node. By default, four sealed nodes fit into an LMDB page. Tests use tiny nodes
   * to get deep trees.
   */
  readonly nodeBytesMax?: number | undefined
  /**
   * The number of tree nodes that each write checks after a key rotation. A checked node is resealed if it
   * uses an old key.
   */
  readonly sweepCount?: number | undefined
}

/** Prepares the writes to one sealed state file. Mutable. */
export class SealedWriter {
  readonly reader: SealedReader
  /** For each table of ids that the write in progress changes: the ids it adds, minus those it removes. */
  readonly growth = new Map<StoredRows.StoredTable, number>()
  private readonly stored: StoredRows.StoredReader
  private readonly ids: RandomIds
  private readonly nodes: NameTree.WritableNodes
  private readonly sweepCount: number
  /**
   * The node id at which the sweep continues. After a restart or another key rotation, the sweep starts again
   * from the first node.
   */
  private sweepFrom: Uint8Array | undefined = undefined
  /** True if the write in progress has checked the last tree node, so the earlier keys can be dropped. */
  private endsSweep = false

  constructor(reader: SealedReader, options: Options) {
    const { nodeBytesMax = 1_980, drawBytes, stored, sweepCount = 256 } = options
    const { pending } = reader
    this.reader = reader
    this.stored = stored
    this.sweepCount = sweepCount
    this.ids = new RandomIds(stored, drawBytes)
    this.nodes = {
      nodeBytesMax,
      get: reader.nodes.get,
      put: (id, node) => void pending.set(id, node),
      remove: (id) => {
        pending.set(id, undefined)
        this.grow("names", -1)
      },
      add: (node) => {
        const id = this.ids.nodeId(pending)
        pending.set(id, node)
        this.grow("names", 1)
        return id
      }
    }
  }

  /** True while some nodes of the name tree might still be sealed under an earlier key. */
  get isSweeping(): boolean {
    return this.reader.keys.carried.length > 0
  }

  /**
   * Starts the write that converts a plaintext file to a sealed file. The name tree gets an empty root node
   * at once, so that readers can treat a missing root as corruption.
   */
  beginConversion(): void {
    this.reader.isConverting = true
    this.nodes.put(NameTree.rootId, NameTree.emptyRoot)
    this.grow("names", 1)
  }

  /**
   * Returns the rows to write. No row may occur twice in `changes`. If the changes rotate the storage data
   * key, pass the new key as `rotateTo`.
   */
  rowsFor(changes: ReadonlyArray<RowChange>, rotateTo: DataKey | undefined): Array<StoredChange> {
    try {
      return this.translate(changes, rotateTo)
    } catch (error) {
      // Drop the partial change to the tree, so that readers see the tree on disk again.
      this.reader.pending.clear()
      throw error
    }
  }

  private translate(
    changes: ReadonlyArray<RowChange>,
    rotateTo: DataKey | undefined
  ): Array<StoredChange> {
    const { reader } = this
    const rows: Array<StoredChange> = []
    if (rotateTo !== undefined) {
      reader.keys = reader.keys.rotated(rotateTo)
      this.sweepFrom = undefined
    }
    const hasNewKey = rotateTo !== undefined || reader.isConverting
    // Re-encrypt the existing private records first. If `changes` updates one of them, the update comes later
    // in `rows` and wins.
    if (hasNewKey) this.resealRecords(rows)
    this.addChanges(changes, rows)
    if (this.isSweeping) this.sweep()
    if (reader.pending.size > 0) this.grow("names", 0)
    for (const [id, node] of reader.pending) rows.push(nodeRowOf(reader.keys, id, node))
    if (hasNewKey || this.endsSweep) {
      const keys = this.endsSweep ? reader.keys.withoutCarried() : reader.keys
      rows.push({ table: "meta", key: NamesRecord.key, value: keys.record() })
    }
    return rows
  }

  /** Ends the write. Call this only after the written rows can be read from the disk. */
  written(): void {
    const { reader } = this
    for (const [id, node] of reader.pending) {
      if (node === undefined) reader.cache.delete(id)
      else reader.cache.set(id, node)
    }
    reader.pending.clear()
    reader.unwritten.clear()
    reader.isConverting = false
    if (this.endsSweep) reader.keys = reader.keys.withoutCarried()
    this.endsSweep = false
    this.growth.clear()
  }

  private grow(table: StoredRows.StoredTable, count: number): void {
    this.growth.set(table, (this.growth.get(table) ?? 0) + count)
  }

  private addChanges(changes: ReadonlyArray<RowChange>, rows: Array<StoredChange>): void {
    const nameChanges: Array<NameTree.NameChange> = []
    const newRows: Array<NewRow> = []
    for (const change of changes) {
      const { key, table, value } = change
      const prefix = StoredRows.prefixOf(table)
      if (prefix === 0) {
        const isPrivate = value !== undefined && StoredRows.isPrivate(table, key)
        rows.push(isPrivate ? this.sealedRecord(table, key, value) : change)
        continue
      }
      const name = StoredRows.nameOf(prefix, key)
      const data = NameTree.find(this.nodes, name)
      if (data === undefined) {
        if (value === undefined) continue
        const newRow = { change, name, data: undefined }
        newRows.push(newRow)
        nameChanges.push(newRow)
        continue
      }
      const rowId = rowIdIn(data)
      rows.push({ table, key: rowId, value })
      this.grow(table, value === undefined ? -1 : 0)
      if (value === undefined) nameChanges.push({ name, data: undefined })
      else {
        const created = createdOf(table, value)
        if (created !== createdIn(data))
          nameChanges.push({ name, data: leafDataOf(rowId, created) })
      }
    }
    // Names arrive in sorted order during a copy or an import. Shuffle them, so that the row ids do not
    // reveal that order. `nameChanges` keeps the order, which makes its sorting cheap.
    this.ids.shuffle(newRows)
    for (const newRow of newRows) {
      const { table, value } = newRow.change
      const id = this.ids.rowId(table, this.reader.unwritten)
      const data = leafDataOf(encodeId(id), createdOf(table, value!))
      this.reader.unwritten.add(id)
      rows.push({ table, key: rowIdIn(data), value })
      this.grow(table, 1)
      newRow.data = data
    }
    NameTree.change(this.nodes, nameChanges.sort(byName))
  }

  private sealedRecord(table: Table, key: Uint8Array, record: Uint8Array): StoredChange {
    return { table, key, value: this.reader.keys.sealRecord(table, key, record) }
  }

  private resealRecords(rows: Array<StoredChange>): void {
    for (const table of StoredRows.privateTables) {
      for (const { key, value } of this.reader.range(table, {})) {
        if (StoredRows.isPrivate(table, key)) rows.push(this.sealedRecord(table, key, value))
      }
    }
  }

  /**
   * Checks the next batch of tree nodes. A node that is sealed under an earlier key is added to the current
   * write, which seals it under the active key. The batch grows with the write, to outpace new nodes.
   */
  private sweep(): void {
    const { keys, pending } = this.reader
    const limit = Math.max(this.sweepCount, pending.size)
    const page = this.stored.range("names", { from: this.sweepFrom, limit })
    for (const { key, value } of page) {
      const id = Buffer.from(key).readUIntBE(0, idBytes)
      const isCurrent = pending.has(id) || headerOf(value).keyId === keys.active.id
      if (!isCurrent) pending.set(id, keys.openNode(id, value))
    }
    this.endsSweep = page.length < limit
    this.sweepFrom = this.endsSweep ? undefined : behind(page.at(-1)!.key)
  }
}

/**
 * Returns the row for a tree node. The node is sealed only when `value` is first read, so that a store can
 * spread the encryption over several turns of the event loop.
 */
function nodeRowOf(keys: NameKeys, id: number, node: Buffer | undefined): StoredChange {
  let row: Buffer | undefined
  return {
    table: "names",
    key: encodeId(id),
    get value() {
      row ??= node && keys.sealNode(id, node)
      return row
    }
  }
}

/**
 * Returns the creation revision to store in the name tree, so that a later put can find that revision without
 * reading the old value (see `SealedReader`).
 */
const createdOf = (table: Table, value: Uint8Array): number =>
  table === "kv" ? Value.createRevisionIn(value) : 0

/** Orders changes by name. A loop is faster than `Buffer.compare`, because most names differ early. */
function byName({ name: a }: NameTree.NameChange, { name: b }: NameTree.NameChange): number {
  const length = Math.min(a.length, b.length)
  for (let at = 0; at < length; at++) if (a[at] !== b[at]) return a[at]! - b[at]!
  return a.length - b.length
}
