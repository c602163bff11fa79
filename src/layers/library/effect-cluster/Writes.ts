/**
 * Performs the `KvStore` writes of an Effect cluster's storage, and implements Effect's `withTransaction`.
 *
 * A transaction covers only the writes to this storage. The writes are buffered, and are committed as one log
 * entry when the effect succeeds, so a transaction is atomic. Inside the transaction, reading a single key
 * sees the buffered writes, but reading a range does not.
 * Proof: `test/layers/library/effect-cluster/SealogMessageStorage.test.ts`.
 */
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import type { Revision } from "../../../domain/Ids.ts"
import { keyText } from "../../../domain/storage/Changes.ts"
import type { Compare, Operation } from "../../../domain/store/kv/Txn.ts"
import type { Store } from "./Records.ts"

/** An atomic write: the operations are applied only if every condition in `compares` is met. */
export interface Write {
  readonly compares: ReadonlyArray<Compare>
  readonly operations: ReadonlyArray<Operation>
}

export interface Found {
  readonly value: Uint8Array
  /** The revision is `undefined` if the value comes from an uncommitted write in the current transaction. */
  readonly revision: Revision | undefined
  readonly createRevision?: Revision
}

/** The conditions and operations that an open transaction has buffered. */
interface TransactionBuffer {
  readonly compares: Map<string, Compare>
  readonly operations: Map<string, Operation>
}

const OpenTransaction = Context.Reference<TransactionBuffer | undefined>(
  "sealog/ClusterWrites/UnderWay",
  {
    defaultValue: () => undefined
  }
)

/** Returns conditions that make a write fail if another writer has changed the key since `entry` was read. */
export const unchanged = (key: Uint8Array, entry: Found | undefined): ReadonlyArray<Compare> => {
  if (entry === undefined) return [{ _tag: "Exists", key, exists: false }]
  const { revision } = entry
  return revision === undefined ? [] : [{ _tag: "Revision", key, operator: "equal", revision }]
}

/** Sends a write at once, even inside a transaction. */
export const commit = (store: Store, { compares, operations }: Write) =>
  store.txn({ compares, onSuccess: operations, onFailure: [] })

export function make(store: Store) {
  const tryCommit = (write: Write) => Effect.map(commit(store, write), ({ succeeded }) => succeeded)

  const addToBuffer = Effect.fnUntraced(function* (
    buffer: TransactionBuffer,
    { compares, operations }: Write
  ) {
    const storeCompares: Array<Compare> = []
    for (const compare of compares) {
      const bufferedWrite = buffer.operations.get(keyText(compare.key))
      if (bufferedWrite === undefined) storeCompares.push(compare)
      else if (compare._tag === "Exists" && compare.exists !== (bufferedWrite._tag === "Put"))
        return false
    }
    const holds =
      storeCompares.length === 0 || (yield* tryCommit({ compares: storeCompares, operations: [] }))
    if (!holds) return false
    for (const compare of storeCompares) {
      const name = keyText(compare.key)
      if (!buffer.compares.has(name)) buffer.compares.set(name, compare)
    }
    for (const operation of operations) buffer.operations.set(keyText(operation.key), operation)
    return true
  })

  return {
    get: (key: Uint8Array) =>
      Effect.flatMap(
        OpenTransaction,
        (buffer): ReturnType<typeof store.get> | Effect.Effect<Found | undefined> => {
          const bufferedWrite = buffer?.operations.get(keyText(key))
          if (bufferedWrite === undefined) return store.get(key)
          const value = bufferedWrite._tag === "Put" ? bufferedWrite.value : undefined
          return Effect.succeed(value && { value, revision: undefined })
        }
      ) as Effect.Effect<Found | undefined, Effect.Error<ReturnType<typeof store.get>>>,
    /**
     * Performs the write if all its conditions (`compares`) are met, and returns whether they were met.
     * Inside a transaction, the write is only buffered, and the conditions are checked again at commit.
     */
    write: (write: Write) =>
      Effect.flatMap(OpenTransaction, (buffer) =>
        buffer === undefined ? tryCommit(write) : addToBuffer(buffer, write)
      ),
    /**
     * Runs `effect` in a transaction. A nested transaction joins the outer transaction. If the commit
     * conflicts with another writer, the effect dies and nothing is stored.
     */
    transaction: <A, E, R>(effect: Effect.Effect<A, E, R>): Effect.Effect<A, E, R> =>
      Effect.flatMap(OpenTransaction, (outer) => {
        if (outer !== undefined) return effect
        const buffer: TransactionBuffer = { compares: new Map(), operations: new Map() }
        const commitAll = Effect.suspend(() => {
          const operations = [...buffer.operations.values()]
          if (operations.length === 0) return Effect.void
          return Effect.flatMap(
            Effect.orDie(tryCommit({ compares: [...buffer.compares.values()], operations })),
            (isCommitted) =>
              isCommitted
                ? Effect.void
                : Effect.die(
                    new Error(
                      "transaction conflict: another writer changed keys that this transaction read; nothing was stored"
                    )
                  )
          )
        })
        return Effect.tap(Effect.provideService(effect, OpenTransaction, buffer), () => commitAll)
      })
  }
}
