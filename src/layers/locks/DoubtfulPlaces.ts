/**
 * Places in a line whose put was not answered. Such a put may be applied at any later time, and its key would
 * block the line for as long as its lease lives (SPEC §23).
 *
 * Giving up the lease settles that, but would lose the other locks of the program. So the key is removed
 * whenever it appears, until the lease is unused. Proof: `test/layers/locks/LockEntry.test.ts`.
 */
import * as Effect from "effect/Effect"
import { KvStore } from "../../services/requests/KvStore.ts"
import type { HeldLease } from "./HeldLease.ts"

/** Beyond this number, the lease is given up although it is in use. */
const placesMax = 64
const pollMillis = 1_000

/** Returns the function that adds a place. The key of that place must never be used again. */
export const make = Effect.fnUntraced(function* (isInUse: (lease: HeldLease) => boolean) {
  const store = yield* KvStore
  const scope = yield* Effect.scope
  let count = 0
  const keepRemoved = Effect.fnUntraced(function* (key: Uint8Array, lease: HeldLease) {
    count += 1
    const remove = Effect.flatMap(store.get(key), (entry) =>
      entry === undefined ? Effect.void : store.delete(key)
    )
    while (count <= placesMax && isInUse(lease) && !lease.isLost()) {
      yield* Effect.ignore(remove)
      yield* Effect.sleep(pollMillis)
    }
    count -= 1
    yield* lease.giveUp
  })
  return (key: Uint8Array, lease: HeldLease): Effect.Effect<void> =>
    Effect.asVoid(Effect.forkIn(keepRemoved(key, lease), scope, { startImmediately: true }))
})
