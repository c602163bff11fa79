/**
 * A place in the line for a lock, under a lease that its holder keeps alive from elsewhere (SPEC §23).
 *
 * Nothing is remembered here between two calls: the place is a key named by the lease, so whoever asks again
 * has the one that he had, through whatever program. Those who hold a lock by `Locks` stand in the same line.
 * What must never happen: a lock given by a lease that may have ended; a place kept for who is gone. Proof:
 * `test/layers/locks/LeasedPlace.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Option from "effect/Option"
import type { LeaseId } from "../../domain/Ids.ts"
import { LeaseUnknown, LockHeld } from "../../domain/lease/Errors.ts"
import { KvStore } from "../../services/requests/KvStore.ts"
import { Leases } from "../../services/requests/Leases.ts"
import { Watch } from "../../services/requests/Watch.ts"
import * as WaitingLine from "./WaitingLine.ts"

export interface Place {
  readonly name: string
  readonly leaseId: LeaseId
}

/** Whoever asks again by then keeps his lease alive by asking alone. */
const waitMillisOf = (ttlMillis: number): number => Math.min(ttlMillis / 2, waitMillisMax)
/** Proxies and clients give up on longer answers. */
const waitMillisMax = 30_000

const keyOf = ({ leaseId, name }: Place) => Buffer.from(`${name}/${leaseId}`)

export const make = Effect.gen(function* () {
  const store = yield* KvStore
  const leases = yield* Leases
  const watch = yield* Watch
  const inLine = (name: string) => WaitingLine.lineOf(store, name, false)

  /** Comes into the line, or says something else of itself at the place that it has. */
  const entered = Effect.fnUntraced(function* (place: Place, value: Uint8Array | undefined) {
    const key = keyOf(place)
    const { entries } = yield* inLine(place.name)
    const known = entries.find((entry) => key.equals(entry.key))
    const isSaid = value === undefined || (known && Buffer.from(known.value).equals(value))
    if (known !== undefined && isSaid) return
    yield* store.put(key, value ?? new Uint8Array(), { lease: place.leaseId })
  })

  /** Waits until nobody is before it. */
  const front = Effect.fnUntraced(function* (place: Place) {
    const key = keyOf(place)
    while (true) {
      const { entries, revision } = yield* inLine(place.name)
      const at = entries.findIndex((entry) => key.equals(entry.key))
      const own = entries[at]
      if (own === undefined) return yield* new LeaseUnknown(place)
      const before = entries[at - 1]
      if (before === undefined) return { fencing: own.createRevision }
      yield* WaitingLine.gone(watch, before, revision)
    }
  })

  return {
    /**
     * Renews the lease, and waits for the lock for half of its time at most. `LockHeld`: the place is kept
     * for as long as the lease. What it answers was true while half of that time was left. `value` stays as
     * it was if left out.
     */
    take: Effect.fnUntraced(function* (place: Place, value?: Uint8Array) {
      const { ttlMillis } = yield* leases.keepAlive(place.leaseId)
      const held = yield* Effect.timeoutOption(
        Effect.andThen(entered(place, value), front(place)),
        waitMillisOf(ttlMillis)
      )
      return yield* Option.match(held, {
        onNone: () => Effect.fail(new LockHeld({ name: place.name })),
        onSome: Effect.succeed
      })
    }),
    /** Who has it, and what he says of himself; nobody if `undefined`. */
    holder: (name: string) => Effect.map(inLine(name), ({ entries }) => entries[0]),
    /** `deleted` is false if there was no such place. */
    leave: (place: Place) => store.delete(keyOf(place))
  }
})
