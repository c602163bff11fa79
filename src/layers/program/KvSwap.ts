/** One attempt of a compare-and-swap on one key. Proof: `test/layers/program/KvValuesModify.test.ts`. */
import * as Effect from "effect/Effect"
import type { Revision } from "../../domain/Ids.ts"
import type { TxnDone } from "../../domain/kv/Result.ts"
import type { AnyOperation, Operation } from "../../domain/kv/Txn.ts"
import type { StoredValue } from "../../domain/machine/ValueStore.ts"
import type { KvStore } from "../../services/requests/KvStore.ts"

/** Builds the transaction of {@link attempt}. */
export const txnOf = <Write extends AnyOperation>(entry: StoredValue | undefined, write: Write) =>
  ({
    compares: [
      {
        _tag: "Revision",
        key: write.key,
        operator: "equal",
        revision: entry?.revision ?? (0 as Revision)
      }
    ],
    onSuccess: [write],
    onFailure: [{ _tag: "Get", key: write.key }]
  }) as const

export const outcomeOf = ({ results: [result], succeeded }: Omit<TxnDone, "_tag">) => ({
  succeeded,
  current: result?._tag === "Found" ? result.found : undefined
})

/**
 * Applies `write` if the target key is unchanged since `entry` was read. Pass `undefined` as `entry` if the
 * key did not exist. If the key has changed, the result's `current` field holds the key's latest entry. Pass
 * that entry to the next attempt.
 */
export function attempt(
  store: KvStore["Service"],
  entry: StoredValue | undefined,
  write: Operation
) {
  return Effect.map(store.txn(txnOf(entry, write)), outcomeOf)
}
