/**
 * The sorted tables of a state in memory.
 *
 * Proof: `test/contracts/StateStore.ts`, run by `test/layers/storage/MemoryStores.test.ts`.
 */

import { map } from "effect/Record"
import {
  type StoredChange,
  type StoredTable,
  storedTables
} from "../../domain/encryption/names/StoredRows.ts"
import { type Changes, keyText, textSpanOf } from "../../domain/storage/Changes.ts"
import { SortedMap, type TextSpan } from "../../domain/storage/SortedMap.ts"
import {
  behind,
  isEmptyRange,
  type KeyRange,
  type Row,
  type Table,
  tables,
  taken
} from "../../domain/storage/StateTransaction.ts"

/** One table in key order. A copy takes constant time, because a scan opens a new view for each slice. */
export class SortedTable {
  private values = new SortedMap<Buffer>()
  private keptBytes = 0
  private keptCount = 0

  /** The total size of the keys and values. */
  get bytes(): number {
    return this.keptBytes
  }

  get size(): number {
    return this.keptCount
  }

  get(key: string): Buffer | undefined {
    return this.values.get(key)
  }

  set(key: string, value: Buffer | undefined): void {
    const previous = value === undefined ? this.values.delete(key) : this.values.set(key, value)
    if (previous !== undefined) this.keptBytes -= key.length + previous.length
    if (value !== undefined) this.keptBytes += key.length + value.length
    this.keptCount += Number(value !== undefined) - Number(previous !== undefined)
  }

  range(range: KeyRange): ReadonlyArray<Row> {
    if (isEmptyRange(range)) return []
    return taken(this.rows(textSpanOf(range), range.reverse), range)
  }

  /** Yields the rows from `key` on, upwards or downwards. */
  walk(key: Uint8Array, direction: "up" | "down"): Iterable<Row> {
    const range = direction === "up" ? { from: key } : { until: behind(key) }
    return this.rows(textSpanOf(range), direction === "down")
  }

  private *rows(span: TextSpan, reverse: boolean | undefined): Generator<Row> {
    for (const [key, value] of this.values.within(span, reverse)) {
      yield { key: Buffer.from(key, "latin1"), value: Buffer.from(value) }
    }
  }

  copy(): SortedTable {
    const copy = new SortedTable()
    copy.values = this.values.copy()
    copy.keptBytes = this.keptBytes
    copy.keptCount = this.keptCount
    return copy
  }
}

/** The rows of each table of the replicated state. */
export type Tables = Record<Table, SortedTable>

const emptyOf = <Name extends string>(names: ReadonlyArray<Name>) =>
  Object.fromEntries(names.map((name) => [name, new SortedTable()])) as Record<Name, SortedTable>

export const emptyTables = (): Tables => emptyOf(tables)

/**
 * The tables as LMDB would store them. `meta` and `names` are empty unless the key names are encrypted or the
 * rows have checksums.
 */
export type SealedTables = Record<StoredTable, SortedTable>

export const emptySealedTables = (): SealedTables => emptyOf(storedTables)

export const copyOf = <Name extends string>(
  source: Record<Name, SortedTable>
): Record<Name, SortedTable> => map(source, (table) => table.copy())

type Copy = (value: Uint8Array) => Buffer

export function write(target: Tables, changes: Changes, copy: Copy = Buffer.from): void {
  changes.forEach((table, text, { value }) => {
    target[table].set(text, value && copy(value))
  })
}

export function writeSealed(
  target: SealedTables,
  rows: ReadonlyArray<StoredChange> = [],
  copy: Copy = Buffer.from
): void {
  for (const { key, table, value } of rows) target[table].set(keyText(key), value && copy(value))
}
