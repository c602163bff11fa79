/**
 * Counts the plaintext and encrypted names of keys in a state file, one page at a time (SPEC §8, §18).
 *
 * In a plaintext file, every row of `kv`, `history` and `leases` counts as a plaintext name. In a sealed
 * file, the names are in an encrypted B+tree. The audit gets the number of names from the header of each tree
 * node, and decrypts nothing. Proof: `NameAudit.test.ts`, `test/contracts/SealedNames.ts`.
 */
import type { KeyId } from "../../Ids.ts"
import { behind } from "../../storage/StateTransaction.ts"
import { headerOf } from "../names/NameKeys.ts"
import * as NamesRecord from "../names/NamesRecord.ts"
import type { StoredReader } from "../names/StoredRows.ts"
import type { SealCount } from "./SealCount.ts"

const tables = ["leases", "names"] as const
const page = { limit: 256, bytesMax: 256 * 1024 }

/** One audit of the names. Mutable: call `next` until `isComplete`, then read `count`. */
export class NameAudit {
  /** The number of rows of `leases` that the audit has processed. */
  seenCount = 0
  private readonly stored: StoredReader
  private readonly valueRowCount: number
  private readonly countByKey = new Map<KeyId, number>()
  private table: (typeof tables)[number] | undefined = tables[0]
  private from: Uint8Array | undefined = undefined

  /** `valueRowCount` is the number of rows that `StateAudit` counted in the tables `kv` and `history`. */
  constructor(stored: StoredReader, valueRowCount: number) {
    this.stored = stored
    this.valueRowCount = valueRowCount
  }

  get isComplete(): boolean {
    return this.table === undefined
  }

  /**
   * The number of names that are encrypted with each data key. The names are in the leaves of the name tree.
   * A data key that encrypts only inner nodes of the tree is still needed, so it is listed with the count 0.
   */
  get count(): SealCount {
    const rowCount = this.valueRowCount + this.seenCount
    if (this.stored.get("meta", NamesRecord.key) === undefined) {
      return { clearCount: rowCount, unreadableCount: 0, sealed: [] }
    }
    const sealed = Array.from(this.countByKey, ([keyId, count]) => ({ keyId, count }))
      .filter(({ keyId }) => keyId !== 0)
      .toSorted((a, b) => a.keyId - b.keyId)
    const nameCount = sealed.reduce((total, { count }) => total + count, 0)
    // Each row must have exactly one sealed name. Any difference between the two counts is reported as
    // unreadable items. If a name is missing, its row might be stored under the plaintext name. If there is
    // an extra name, the file is damaged.
    return { clearCount: 0, unreadableCount: Math.abs(rowCount - nameCount), sealed }
  }

  /** Inspects the next page. */
  next(): void {
    const { table } = this
    if (table === undefined) return
    const rows = this.stored.range(table, { from: this.from, ...page })
    if (table === "leases") this.seenCount += rows.length
    else {
      for (const { value } of rows) {
        const { keyId, names } = headerOf(value)
        this.countByKey.set(keyId, (this.countByKey.get(keyId) ?? 0) + names)
      }
    }
    const last = rows.at(-1)
    this.from = last && behind(last.key)
    if (last === undefined) this.table = tables[tables.indexOf(table) + 1]
  }
}
