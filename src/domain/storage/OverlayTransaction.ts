/**
 * A transaction for a store that can read and commit, but cannot roll back. Writes are collected in an
 * overlay, which the store commits after the transaction's body returns.
 *
 * Once the body has returned, any write to the transaction throws, because that write would never be
 * committed.
 * Proof: `test/contracts/StateStore.ts`.
 */
import { invariant } from "../Invariant.ts"
import { type Change, Changes, keyText, LateChange } from "./Changes.ts"
import { readerOver } from "./OverlayReader.ts"
import {
  assertKey,
  type KeyRange,
  type Row,
  type StateReader,
  type StateTransaction,
  type Table
} from "./StateTransaction.ts"

export class OverlayTransaction implements StateTransaction {
  readonly changes = new Changes()
  private readonly reader: StateReader
  private isOpen = true

  /** `below` holds the earlier commits that have not reached `base` yet, newest first. */
  constructor(base: StateReader, below: ReadonlyArray<Changes>) {
    const layers = [this.changes, ...below]
    this.reader = readerOver(base, () => layers)
  }

  get(table: Table, key: Uint8Array, bytesMax?: number): Uint8Array | undefined {
    return this.reader.get(table, key, bytesMax)
  }

  range(table: Table, range: KeyRange): ReadonlyArray<Row> {
    return this.reader.range(table, range)
  }

  get createRevisionOf(): StateReader["createRevisionOf"] {
    return this.reader.createRevisionOf
  }

  /**
   * Writes a row. The key is copied, because it is usually a view into a log entry's buffer, and would keep
   * that whole buffer in memory.
   */
  put(table: Table, key: Uint8Array, value: Uint8Array): void {
    this.change(table, { key: Buffer.from(key), value })
  }

  putLate(table: Table, key: Uint8Array, length: number, make: () => Uint8Array): void {
    this.change(table, new LateChange(key, length, make))
  }

  remove(table: Table, key: Uint8Array): void {
    this.change(table, { key: Buffer.from(key), value: undefined })
  }

  /** Closes the transaction, once its body has returned or thrown. */
  end(): void {
    this.isOpen = false
  }

  private change(table: Table, change: Change): void {
    assertKey(change.key)
    invariant(this.isOpen, "a transaction is used only by its own body")
    this.changes.set(table, keyText(change.key), change)
  }
}

/** The functions with which a store begins a transaction and commits its changes. */
export interface Committing {
  readonly begin: () => OverlayTransaction
  readonly commit: (changes: Changes) => void
}

/**
 * Builds `StateStore.transact` and `StateStore.watch`. Transactions do not nest, and a body that throws
 * commits nothing. The listeners are called synchronously with each commit.
 */
export function makeTransactions({ begin, commit }: Committing) {
  const listeners = new Set<(changes: Changes) => void>()
  const watch = (listener: (changes: Changes) => void): (() => void) => {
    listeners.add(listener)
    return () => void listeners.delete(listener)
  }
  let isTransacting = false
  const transact = <A>(body: (transaction: StateTransaction) => A): A => {
    invariant(!isTransacting, "transactions do not nest")
    const transaction = begin()
    isTransacting = true
    try {
      const result = body(transaction)
      for (const listener of listeners) listener(transaction.changes)
      commit(transaction.changes)
      return result
    } finally {
      transaction.end()
      isTransacting = false
    }
  }
  return { transact, watch }
}
