/** A disk for one state file, and a write-behind store on it whose steps a test runs one by one. */
import type { KeyLookup } from "../../../../src/domain/encryption/Envelope.ts"
import * as NamesRecord from "../../../../src/domain/encryption/names/NamesRecord.ts"
import { type Options, StateFile } from "../../../../src/domain/encryption/names/StateFile.ts"
import {
  type StoredChange,
  type StoredReader,
  type StoredTable,
  storedTables,
  type Walk
} from "../../../../src/domain/encryption/names/StoredRows.ts"
import { Changes, changesOf, keyText } from "../../../../src/domain/storage/Changes.ts"
import { readerOver } from "../../../../src/domain/storage/OverlayReader.ts"
import type { KeyRange, StateReader } from "../../../../src/domain/storage/StateTransaction.ts"
import { SortedTable } from "../../../../src/layers/storage/MemoryTables.ts"
import { groupId } from "../../../support/SealingRows.ts"
import { seededNumbers } from "../../../support/SeededNumbers.ts"

export type Rows = Parameters<typeof changesOf>[0]

export class FakeDisk implements StoredReader {
  private readonly tables: ReadonlyMap<StoredTable, SortedTable>

  /** Copies `source`, or starts empty. */
  constructor(source?: FakeDisk) {
    this.tables = new Map(
      storedTables.map((table) => [table, source?.tables.get(table)?.copy() ?? new SortedTable()])
    )
  }

  readonly get = (table: StoredTable, key: Uint8Array, bytesMax?: number) => {
    const value = this.tables.get(table)!.get(keyText(key))
    return value && Buffer.from(value.subarray(0, bytesMax))
  }

  readonly range = (table: StoredTable, range: KeyRange) => this.tables.get(table)!.range(range)

  readonly walk: Walk = (table, key, direction) => this.tables.get(table)!.walk(key, direction)

  countOf(table: StoredTable): number {
    return this.tables.get(table)!.size
  }

  get isSealed(): boolean {
    return this.get("meta", NamesRecord.key) !== undefined
  }

  /** Writes one transaction. */
  write(rows: ReadonlyArray<StoredChange>): void {
    for (const { key, table, value } of rows) {
      this.tables.get(table)!.set(keyText(key), value && Buffer.from(value))
    }
  }
}

export interface FileOptions extends Pick<Options, "nodeBytesMax" | "sweepCount"> {
  /** Each opening draws the same numbers again, as a restored memory image would. */
  readonly seed?: number
  /** If true, most random numbers are 0 or 4. */
  readonly repeats?: boolean
  readonly cacheBytes?: number
}

/** Opens the file, and leaves it locked. */
export function fileOn(stored: StoredReader, options: FileOptions = {}): StateFile {
  const { below } = seededNumbers(options.seed ?? 1)
  const drawBytes = (count: number) => {
    const bytes = Buffer.alloc(count)
    for (let at = 0; at < count; at += 4) {
      bytes.writeUInt32BE(options.repeats && below(5) > 0 ? 4 * below(2) : below(2 ** 32), at)
    }
    return bytes
  }
  return new StateFile({ ...options, groupId, stored, drawBytes })
}

/** Follows `WriteBehind`. A write is begun, then shown by the disk, then ended. */
export class FakeStore {
  readonly disk: FakeDisk
  readonly file: StateFile
  readonly reader: StateReader
  phase: "idle" | "begun" | "shown" = "idle"
  rows: ReadonlyArray<StoredChange> = []
  private waiting = new Changes()
  private writing = new Changes()

  constructor(disk: FakeDisk, keys: KeyLookup, options: FileOptions = {}) {
    this.disk = disk
    this.file = fileOn(disk, options)
    this.file.unlock(keys, options.cacheBytes)
    this.reader = readerOver(this.file.reader, () => [this.waiting, this.writing])
  }

  commit(rows: Rows): void {
    const changes = changesOf(rows)
    this.file.observe(changes)
    this.waiting.add(changes)
  }

  /** Takes the next step of the write. */
  step(): void {
    if (this.phase === "idle") {
      this.writing = this.waiting
      this.waiting = new Changes()
      this.rows = this.file.rowsFor(this.writing)
      this.phase = "begun"
    } else if (this.phase === "begun") {
      this.disk.write(this.rows)
      this.phase = "shown"
    } else {
      this.file.written()
      this.writing = new Changes()
      this.phase = "idle"
    }
  }

  /** Commits the rows, and writes them. */
  write(rows: Rows = []): void {
    this.commit(rows)
    do this.step()
    while (this.phase !== "idle")
  }
}
