/**
 * Lets a remote caller wait in line for a lock, under a lease that the caller itself keeps alive (SPEC §23).
 *
 * This module keeps no state between calls. The caller's place in line is a key whose id derives from the
 * lease id. A repeated call therefore finds the same place, even if another process serves the call. Remote
 * callers and users of the `Locks` service share one line for each lock.
 *
 * A lock is granted only while the lease is certain to be alive. A place is removed when its lease ends.
 * Proof: `test/layers/library/locks/RemoteLockWaiter.test.ts`.
 */
import { hash } from "node:crypto"
import * as Effect from "effect/Effect"
import type { LeaseId } from "../../../domain/Ids.ts"
import { LockHeld } from "../../../domain/store/lease/Errors.ts"
import * as WaiterKey from "../../../domain/store/lease/WaiterKey.ts"
import { KvStore } from "../../../services/store/KvStore.ts"
import { Leases } from "../../../services/store/Leases.ts"
import { Watch } from "../../../services/store/Watch.ts"
import * as LockQueue from "./LockQueue.ts"

export interface Place {
  readonly name: string
  readonly leaseId: LeaseId
}

/**
 * Returns how long one call of `take` waits for the lock. Each call renews the lease and waits at most half
 * the TTL, so a caller that keeps retrying never loses its lease.
 */
const waitMillisOf = (ttlMillis: number): number => Math.min(ttlMillis / 2, waitMillisMax)
/** The longest time that one call of `take` waits. Proxies and clients would time out on a longer wait. */
const waitMillisMax = 30_000

const keyOf = ({ leaseId, name }: Place) =>
  Buffer.from(`${name}/${WaiterKey.idOf(hash("sha256", leaseId).slice(0, 32))}`)

export const make = Effect.gen(function* () {
  const store = yield* KvStore
  const leases = yield* Leases
  const watch = yield* Watch
  const inLine = (name: string) => LockQueue.lineOf(store, name, false)

  /** Joins the line, or updates the value of the existing place. Returns the place's key. */
  const enter = Effect.fnUntraced(function* (place: Place, value: Uint8Array | undefined) {
    const key = keyOf(place)
    const { candidates, entries } = yield* inLine(place.name)
    const existingEntry = entries.find((entry) => key.equals(entry.key))
    const leftover = candidates.find((entry) => entry.lease === null && key.equals(entry.key))
    if (leftover !== undefined) {
      // A put would keep the key's create revision, and so move the caller ahead of the holder.
      yield* store.txn({
        compares: [{ _tag: "Revision", key, operator: "equal", revision: leftover.revision }],
        onSuccess: [{ _tag: "Delete", key }],
        onFailure: []
      })
    }
    const isUpToDate =
      value === undefined || (existingEntry && Buffer.from(existingEntry.value).equals(value))
    if (existingEntry === undefined || !isUpToDate)
      yield* store.put(key, value ?? new Uint8Array(), { lease: place.leaseId })
    return key
  })

  /** Waits until the place is first in line. */
  const awaitFront = Effect.fnUntraced(function* (
    place: Place,
    key: Buffer,
    stop: Effect.Effect<void>
  ) {
    const stopped = Effect.flatMap(stop, () => new LockHeld({ name: place.name }))
    while (true) {
      const { entries, isTorn, revision } = yield* inLine(place.name)
      const at = entries.findIndex((entry) => key.equals(entry.key))
      const ownEntry = entries[at]
      if (ownEntry === undefined) {
        // If only the key was removed, the caller's next call joins the line again.
        yield* leases.keepAlive(place.leaseId)
        return yield* new LockHeld({ name: place.name })
      }
      const predecessor = entries[at - 1]
      const fencing = ownEntry.createRevision
      if (predecessor !== undefined) {
        yield* Effect.raceFirst(stopped, LockQueue.gone(watch, predecessor, revision))
      } else if (!isTorn || (yield* store.get(key))?.createRevision === fencing) return { fencing }
    }
  })

  return {
    /**
     * Renews the lease, and then waits for the lock. The wait lasts at most half the lease's TTL, so at least
     * half the TTL remains when the lock is acquired.
     *
     * If the wait times out, the call fails with `LockHeld`, but the caller keeps its place in line until the
     * lease ends. `stop` ends the wait in the same way, once the caller has its place. If `value` is omitted,
     * the place keeps its current value.
     */
    take: Effect.fnUntraced(function* (
      place: Place,
      value?: Uint8Array,
      stop: Effect.Effect<void> = Effect.never
    ) {
      const { ttlMillis } = yield* leases.keepAlive(place.leaseId)
      const wait = Effect.flatMap(enter(place, value), (key) => awaitFront(place, key, stop))
      return yield* Effect.timeoutOrElse(wait, {
        duration: waitMillisOf(ttlMillis),
        orElse: () => Effect.fail(new LockHeld({ name: place.name }))
      })
    }),
    /** Returns the key and value of the lock's holder, or `undefined` if the lock is free. */
    holder: (name: string) => Effect.map(inLine(name), ({ entries }) => entries[0]),
    /** Leaves the line. `deleted` is false if the place did not exist. */
    leave: Effect.fnUntraced(function* (place: Place) {
      yield* LockQueue.requireName(place.name)
      const { deleted } = yield* store.delete(keyOf(place))
      return { deleted }
    })
  }
})
