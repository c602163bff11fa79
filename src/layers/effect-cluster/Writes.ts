/**
 * How the stores of an Effect cluster write: by transactions of `KvStore`, and several of them as one where
 * Effect asks for a transaction around an effect.
 *
 * There only the writes of this storage belong to it: they are gathered, and become one entry of the log when
 * the effect succeeds; a read sees those of single keys. What must never happen: a part of such a transaction
 * that is stored. Proof: `test/layers/effect-cluster/SealogMessageStorage.test.ts`.
 */
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import type { Revision } from "../../domain/Ids.ts"
import type { Compare, Operation } from "../../domain/kv/Txn.ts"
import { keyText } from "../../domain/state/Changes.ts"
import { KvStore } from "../../services/requests/KvStore.ts"

/** Done whole, or not at all where one of the compares does not hold. */
export interface Write {
  readonly compares: ReadonlyArray<Compare>
  readonly operations: ReadonlyArray<Operation>
}

export interface Found {
  readonly value: Uint8Array
  /** `undefined`: written by the transaction under way. */
  readonly revision: Revision | undefined
}

/** What a transaction under way has written. */
interface Gathered {
  readonly compares: Map<string, Compare>
  readonly operations: Map<string, Operation>
}

const UnderWay = Context.Reference<Gathered | undefined>("sealog/ClusterWrites/UnderWay", {
  defaultValue: () => undefined
})

/** Holds as long as nobody else writes this key. */
export const unchanged = (key: Uint8Array, found: Found | undefined): ReadonlyArray<Compare> => {
  if (found === undefined) return [{ _tag: "Exists", key, exists: false }]
  const { revision } = found
  return revision === undefined ? [] : [{ _tag: "Revision", key, operator: "equal", revision }]
}

export const make = Effect.gen(function* () {
  const store = yield* KvStore
  const committed = ({ compares, operations }: Write) =>
    Effect.map(
      store.txn({ compares, onSuccess: operations, onFailure: [] }),
      ({ succeeded }) => succeeded
    )

  const gather = Effect.fnUntraced(function* (gathered: Gathered, { compares, operations }: Write) {
    const others: Array<Compare> = []
    for (const compare of compares) {
      const written = gathered.operations.get(keyText(compare.key))
      if (written === undefined) others.push(compare)
      else if (compare._tag === "Exists" && compare.exists !== (written._tag === "Put"))
        return false
    }
    const holds = others.length === 0 || (yield* committed({ compares: others, operations: [] }))
    if (!holds) return false
    for (const compare of others) {
      const name = keyText(compare.key)
      if (!gathered.compares.has(name)) gathered.compares.set(name, compare)
    }
    for (const operation of operations) gathered.operations.set(keyText(operation.key), operation)
    return true
  })

  return {
    get: (key: Uint8Array) =>
      Effect.flatMap(
        UnderWay,
        (gathered): ReturnType<typeof store.get> | Effect.Effect<Found | undefined> => {
          const written = gathered?.operations.get(keyText(key))
          if (written === undefined) return store.get(key)
          const value = written._tag === "Put" ? written.value : undefined
          return Effect.succeed(value && { value, revision: undefined })
        }
      ) as Effect.Effect<Found | undefined, Effect.Error<ReturnType<typeof store.get>>>,
    /** Was it done? Within a transaction: as far as is known now. */
    write: (write: Write) =>
      Effect.flatMap(UnderWay, (gathered) =>
        gathered === undefined ? committed(write) : gather(gathered, write)
      ),
    /**
     * One within another belongs to that. Dies if others have changed what it counts on: nothing is stored.
     */
    transaction: <A, E, R>(effect: Effect.Effect<A, E, R>): Effect.Effect<A, E, R> =>
      Effect.flatMap(UnderWay, (outer) => {
        if (outer !== undefined) return effect
        const gathered: Gathered = { compares: new Map(), operations: new Map() }
        const commit = Effect.suspend(() => {
          const operations = [...gathered.operations.values()]
          if (operations.length === 0) return Effect.void
          return Effect.flatMap(
            Effect.orDie(committed({ compares: [...gathered.compares.values()], operations })),
            (isDone) =>
              isDone
                ? Effect.void
                : Effect.die(new Error("others have changed what this transaction has read"))
          )
        })
        return Effect.tap(Effect.provideService(effect, UnderWay, gathered), () => commit)
      })
  }
})
