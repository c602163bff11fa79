/**
 * Cleans up places in a line whose put has an unknown outcome. Such a put may be applied at any later time,
 * and its key would then block the line for as long as its lease lives (SPEC §23).
 *
 * Giving up the lease would solve this, but would also lose the program's other locks. So the key is deleted
 * whenever it appears, until the lease is unused. Proof: `test/layers/locks/LockEntry.test.ts`.
 */
import * as Effect from "effect/Effect"
import { KvStore } from "../../services/requests/KvStore.ts"
import type { HeldLease } from "./HeldLease.ts"

/** With more doubtful places than this, the lease is given up even if it is in use. */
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
