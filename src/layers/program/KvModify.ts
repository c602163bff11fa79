/**
 * Changes a stored value by compare-and-swap, so that no concurrent write is lost.
 *
 * Callers that use the same `KvStore` take turns to change a key. Otherwise n concurrent callers would
 * conflict, and make about n² attempts. An attempt whose outcome is unknown is never repeated.
 * Proof: `test/layers/program/KvValuesModify.test.ts`.
 */
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Schema from "effect/Schema"
import * as Semaphore from "effect/Semaphore"
import type { LeaseId } from "../../domain/Ids.ts"
import type { StoredValue } from "../../domain/machine/ValueStore.ts"
import type { KvStore } from "../../services/requests/KvStore.ts"
import * as KvSwap from "./KvSwap.ts"

/** Every attempt of `modify` or `upsert` conflicted with another writer. This call changed nothing. */
export class KeyContended extends Schema.TaggedError<KeyContended>()("KeyContended", {
  attemptCount: Schema.Int
}) {
  override get message() {
    return `the key was not updated, because all ${this.attemptCount} attempts conflicted with other writers; try again, or make the writers use a lock`
  }
}

export const attemptsMax = 256

type Store = KvStore["Service"]

interface Turns {
  readonly permit: Semaphore.Semaphore
  callerCount: number
}

/** For each `KvStore`, the keys being changed. A key leaves the map when its last caller has finished. */
const turnsByStore = new WeakMap<Store, Map<string, Turns>>()

const inTurn = <A, E, R>(store: Store, key: Uint8Array, work: Effect.Effect<A, E, R>) => {
  const turnsByKey = turnsByStore.get(store) ?? new Map<string, Turns>()
  turnsByStore.set(store, turnsByKey)
  const name = Buffer.from(key).toString("latin1")
  return Effect.acquireUseRelease(
    Effect.sync(() => {
      const turns = turnsByKey.get(name) ?? { permit: Semaphore.makeUnsafe(1), callerCount: 0 }
      turnsByKey.set(name, turns)
      turns.callerCount += 1
      return turns
    }),
    ({ permit }) => permit.withPermit(work),
    (turns) =>
      Effect.sync(() => {
        turns.callerCount -= 1
        if (turns.callerCount === 0) turnsByKey.delete(name)
      })
  )
}

/**
 * True while a `change` function runs. It is used to reject a nested `modify`, which could wait forever for
 * the key that the outer call holds.
 */
const IsChanging = Context.Reference<boolean>("sealog/KvModify/IsChanging", {
  defaultValue: () => false
})

const nested = Effect.suspend(() =>
  Effect.die(
    new Error("calls to modify and upsert cannot be nested; to change several keys, use Kv.txn")
  )
)

export interface Replacement<A> {
  readonly bytes: Uint8Array
  readonly result: A
}

/**
 * Calls `change` with the key's current entry. If `change` returns a `Replacement`, stores its `bytes` and
 * returns its `result`. If `change` returns `undefined`, writes nothing. After a conflict, calls `change`
 * again with the newer entry.
 */
export const run = <A, E, R>(
  store: Store,
  { key, lease }: { readonly key: Uint8Array; readonly lease: LeaseId | undefined },
  change: (entry: StoredValue | undefined) => Effect.Effect<Replacement<A> | undefined, E, R>
) =>
  Effect.flatMap(IsChanging, (isChanging) =>
    isChanging
      ? nested
      : inTurn(
          store,
          key,
          Effect.gen(function* () {
            let entry = yield* store.get(key)
            for (let attempt = 0; attempt < attemptsMax; attempt++) {
              const replacement = yield* Effect.provideService(change(entry), IsChanging, true)
              if (replacement === undefined) return undefined
              const write = { _tag: "Put", key, value: replacement.bytes, lease } as const
              const { current, succeeded } = yield* KvSwap.attempt(store, entry, write)
              if (succeeded) return replacement.result
              entry = current
            }
            return yield* new KeyContended({ attemptCount: attemptsMax })
          })
        )
  )
