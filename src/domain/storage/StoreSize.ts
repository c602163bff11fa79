/**
 * Divides the state's size into the data, which a delete shrinks, and the rest (SPEC §8).
 *
 * Proof: `test/layers/procedures/Compact.test.ts`.
 */
import type { Table } from "./StateTransaction.ts"

export interface StoreSize {
  readonly dataBytes: number
  /** The watch history and the results of sessions. Both have limits of their own. */
  readonly retainedBytes: number
}

/** The quota counts whole pages, and scattered deletes leave every page in use until a copy is made. */
export const quotaRemedy = "delete keys and run `sealog compact`, or raise --store-bytes-max"

export function of(store: {
  readonly sizeOf: (...tables: ReadonlyArray<Table>) => { readonly usedBytes: number }
}): StoreSize {
  const retainedBytes = store.sizeOf("history", "sessions").usedBytes
  return { dataBytes: Math.max(0, store.sizeOf().usedBytes - retainedBytes), retainedBytes }
}
