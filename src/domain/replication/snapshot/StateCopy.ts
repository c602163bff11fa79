/**
 * Tracks the progress of copying the state while the state keeps changing (SPEC §18).
 *
 * A cursor scans the tables in snapshot order. If a row changes after the cursor has passed it, the row's key
 * is *noted* and the row is copied again. If a row changes before the cursor reaches it, the scan reads the
 * new value. No change is missed, so the copy equals the state once the scan is complete and no noted keys
 * remain.
 *
 * Each change adds at most its own weight to the remaining work, and twice that weight to the copy's *debt*.
 * So a copy that keeps paying its debt ends, however fast the state changes.
 * Proof: `test/domain/replication/snapshot/StateCopy.test.ts`.
 */
import type { Changes } from "../../storage/Changes.ts"
import { keyText } from "../../storage/Changes.ts"
import { behind, type StateReader, type Table } from "../../storage/StateTransaction.ts"
import { requireAscending } from "./CopyCheck.ts"
import type { CopyOf } from "./RowCopy.ts"
import { tablesInOrder } from "./SnapshotStream.ts"

/** A row to copy. Its `value` is `undefined` if the row has been deleted. */
export interface CopiedRow {
  readonly table: Table
  readonly key: Uint8Array
  readonly value: Uint8Array | undefined
}

/** Called once for each page, because the keys and the revision change during the copy. */
export type Verify = () => CopyOf

/** Rows are read in pages. A page is kept small, because reading it blocks the thread that serves users. */
const pageBytesMax = 256 * 1024
const pageRowsMax = 1024
/** A row weighs its bytes plus this many, so that every full page weighs about the same. */
const rowBytes = pageBytesMax / pageRowsMax
const debtFactor = 2
/** How far a copy can pay ahead. A burst of changes within this credit causes no debt. */
const creditBytesMax = 64 * pageBytesMax

/** The progress of one copy of the state. Mutable. */
export class StateCopy {
  private readonly reader: StateReader
  private readonly verify: Verify
  private tableAt = 0
  private from: Uint8Array | undefined = undefined
  private lastKey: Uint8Array | undefined = undefined
  private fromText = ""
  /** The keys are texts, because a key's bytes can be a view of a whole entry or of Node's buffer pool. */
  private readonly noted = new Map<Table, Set<string>>()
  /** The number of rows that must be copied again. */
  notedCount = 0
  /** The weight of the rows that the copy must read to stay ahead of the changes. A credit is negative. */
  debtBytes = -creditBytesMax

  /** `reader` must return the latest state every time it is read. `verify` throws at a damaged row. */
  constructor(reader: StateReader, verify: Verify = () => (_, row) => row.value) {
    this.verify = verify
    this.reader = reader
  }

  /** True once the scan has visited every row. Some rows might still need to be copied again. */
  get isThrough(): boolean {
    return this.tableAt === tablesInOrder.length
  }

  /** True while the rows that were read equal the state. */
  get isEqual(): boolean {
    return this.isThrough && this.notedCount === 0
  }

  /**
   * If a commit has changed rows that the scan has already passed, marks those rows to be copied again. Call
   * this for each commit, before copying more rows.
   */
  changed(changes: Changes): void {
    this.debtBytes += debtFactor * (changes.bytes + changes.count * rowBytes)
    changes.forEach((table, text) => {
      if (!this.isBehind(table, text)) return
      let keys = this.noted.get(table)
      if (keys === undefined) {
        keys = new Set()
        this.noted.set(table, keys)
      }
      if (!keys.has(text)) this.notedCount += 1
      keys.add(text)
    })
  }

  /** Returns the next page of the scan. The page is empty at the end of a table. */
  next(): ReadonlyArray<CopiedRow> {
    const table = tablesInOrder[this.tableAt]
    if (table === undefined) return []
    const limits = { limit: pageRowsMax, bytesMax: pageBytesMax }
    const rows = this.reader.range(table, { from: this.from, ...limits })
    const copyOf = this.verify()
    requireAscending(table, rows, this.lastKey)
    const last = rows.at(-1)
    this.lastKey = last?.key
    this.from = last && behind(last.key)
    this.fromText = this.from === undefined ? "" : keyText(this.from)
    if (last === undefined) this.tableAt += 1
    return rows.map((row) => this.pay({ table, key: row.key, value: copyOf(table, row) }))
  }

  /** Returns the next page of rows that must be copied again, with their current values. */
  again(): ReadonlyArray<CopiedRow> {
    const rows: Array<CopiedRow> = []
    const copyOf = this.verify()
    let bytes = 0
    for (const [table, keys] of this.noted) {
      for (const text of keys) {
        if (rows.length >= pageRowsMax || bytes >= pageBytesMax) return rows
        keys.delete(text)
        this.notedCount -= 1
        const key = Buffer.from(text, "latin1")
        const value = this.reader.get(table, key)
        rows.push(this.pay({ table, key, value: value && copyOf(table, { key, value }) }))
        bytes += key.length + (value?.length ?? 0)
      }
    }
    return rows
  }

  private pay(row: CopiedRow): CopiedRow {
    const weight = row.key.length + (row.value?.length ?? 0) + rowBytes
    this.debtBytes = Math.max(-creditBytesMax, this.debtBytes - weight)
    return row
  }

  private isBehind(table: Table, text: string): boolean {
    const at = tablesInOrder.indexOf(table)
    return at < this.tableAt || (at === this.tableAt && text < this.fromText)
  }
}
