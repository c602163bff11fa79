/**
 * Generates random ids for the tree nodes and rows in a sealed state file (SPEC §8).
 *
 * An id is never given to two nodes or to two rows. Row ids are taken from *runs* of 64 consecutive ids, so
 * that the new rows of one write touch only a few disk pages. Proof: `StateFile.test.ts`, with a random
 * generator that repeats numbers.
 */

import { RecordCorrupted } from "../../base/bytes/Errors.ts"
import { encodeId } from "./NameNode.ts"
import type { StoredReader, StoredTable } from "./StoredRows.ts"

/** Returns `count` random bytes. */
export type DrawBytes = (count: number) => Uint8Array

const runLength = 64
/** How many ids in a row may fall on damaged pages before the write fails. */
const damagedDrawsMax = 32
const poolBytes = 4 * 1024

/** Generates the ids for one state file. Mutable. */
export class RandomIds {
  private readonly stored: StoredReader
  private readonly drawBytes: DrawBytes
  private pool = new DataView(new ArrayBuffer(0))
  private usedBytes = 0
  private damagedDrawCount = 0
  /** For each table, the next unused id in its current run of 64 ids. */
  private readonly nextIds = new Map<StoredTable, number>()

  constructor(stored: StoredReader, drawBytes: DrawBytes) {
    this.stored = stored
    this.drawBytes = drawBytes
  }

  /**
   * Returns a node id that is neither on disk nor in `pending`. The id has only 30 bits, because a `Map`
   * looks up small integers fastest.
   */
  nodeId(pending: ReadonlyMap<number, unknown>): number {
    for (;;) {
      const id = this.u32() >>> 2
      if (
        !pending.has(id) &&
        this.isUsable(() => this.stored.get("names", encodeId(id), 1) === undefined)
      )
        return id
    }
  }

  /**
   * Returns an unused row id. `unwritten` must contain the row ids that the write in progress already uses.
   */
  rowId(table: StoredTable, unwritten: ReadonlySet<number>): number {
    const id = this.nextIds.get(table) ?? this.freeRun(table, unwritten)
    if ((id + 1) % runLength === 0) this.nextIds.delete(table)
    else this.nextIds.set(table, id + 1)
    return id
  }

  /** Puts the items into a random order. */
  shuffle<A>(items: Array<A>): void {
    for (let last = items.length - 1; last > 0; last--) {
      const other = this.u32() % (last + 1)
      const item = items[last]!
      items[last] = items[other]!
      items[other] = item
    }
  }

  /**
   * Finds 64 consecutive unused ids and returns the first. Ids stay below 2^47, so even the id just after the
   * run fits in 6 bytes.
   */
  private freeRun(table: StoredTable, unwritten: ReadonlySet<number>): number {
    for (;;) {
      const first = (this.u32() * 2 ** 9 + (this.u32() % 2 ** 9)) * runLength
      const range = { from: encodeId(first), until: encodeId(first + runLength), limit: 1 }
      let isFree = this.isUsable(() => this.stored.range(table, range).length === 0)
      for (let id = first; isFree && id < first + runLength; id++) isFree = !unwritten.has(id)
      if (isFree) return first
    }
  }

  /** A new row does not need any particular page, so it avoids a damaged page. */
  private isUsable(isUnused: () => boolean): boolean {
    try {
      const result = isUnused()
      this.damagedDrawCount = 0
      return result
    } catch (error) {
      if (error instanceof RecordCorrupted && ++this.damagedDrawCount < damagedDrawsMax)
        return false
      throw error
    }
  }

  private u32(): number {
    if (this.usedBytes === this.pool.byteLength) {
      this.pool = new DataView(Uint8Array.from(this.drawBytes(poolBytes)).buffer)
      this.usedBytes = 0
    }
    this.usedBytes += 4
    return this.pool.getUint32(this.usedBytes - 4)
  }
}
