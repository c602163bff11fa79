/**
 * One attempt of a compare-and-swap.
 *
 * A transaction with a get shares its frame with few others, but saves a read after a conflict. So an attempt
 * includes the get only if its key had a conflict recently. Proof:
 * `test/layers/library/values/KvValuesModify.test.ts`.
 */
import * as Effect from "effect/Effect"
import type { Revision } from "../../../domain/Ids.ts"
import { keyText } from "../../../domain/storage/Changes.ts"
import type { TxnDone } from "../../../domain/store/kv/Result.ts"
import type { AnyOperation } from "../../../domain/store/kv/Txn.ts"
import type { StoredValue } from "../../../domain/store/machine/ValueStore.ts"
import type { KvStore, TxnOptions } from "../../../services/store/KvStore.ts"

type Store = KvStore["Service"]

/** A key counts as contended until this many attempts in a row have succeeded. */
export const successesMin = 4
const contendedKeysMax = 1_024

/** For each `KvStore`, the contended keys with the successes that each still needs. */
const contendedByStore = new WeakMap<Store, Map<string, number>>()

export interface Attempt<Write, E> {
  /** The entry as it was read, or `undefined` if the key did not exist. */
  readonly entry: StoredValue | undefined
  readonly write: Write
  readonly transact: (
    txn: Omit<TxnOptions, "onSuccess"> & {
      readonly onSuccess: ReadonlyArray<Write>
      readonly withExpiry?: boolean
    }
  ) => Effect.Effect<Omit<TxnDone, "_tag">, E>
  /** Set this if the next attempt needs the key's lifetime. */
  readonly needsLifetime?: boolean
}

export interface Outcome {
  readonly succeeded: boolean
  /** After a conflict, yields the key's latest entry. If this field is absent, read the key again. */
  readonly current?: Effect.Effect<StoredValue | undefined>
}

/** Applies `write` if the target key is unchanged since `entry` was read. */
export function attempt<Write extends AnyOperation, E>(
  store: Store,
  { entry, needsLifetime, transact, write }: Attempt<Write, E>
): Effect.Effect<Outcome, E> {
  const contended = contendedByStore.get(store) ?? new Map<string, number>()
  contendedByStore.set(store, contended)
  const { key } = write
  const name = keyText(key)
  const revision = entry?.revision ?? (0 as Revision)
  const get = {
    onFailure: [{ _tag: "Get", key }],
    ...(needsLifetime && { withExpiry: true })
  } as const
  const response = transact({
    compares: [{ _tag: "Revision", key, operator: "equal", revision }],
    onSuccess: [write],
    ...(contended.has(name) ? get : { onFailure: [] })
  })
  return Effect.map(response, ({ results: [result], succeeded }) => {
    const remainingCount = succeeded ? (contended.get(name) ?? 0) - 1 : successesMin
    contended.delete(name)
    if (remainingCount > 0) contended.set(name, remainingCount)
    if (contended.size > contendedKeysMax) contended.delete(contended.keys().next().value!)
    if (succeeded || result === undefined) return { succeeded }
    const found = result._tag === "Found" ? result.found : undefined
    if (needsLifetime && found !== undefined && found.lease === undefined) return { succeeded }
    return { succeeded, current: Effect.succeed(found) }
  })
}
