/**
 * The leases of a program's locks, or of its queue items (SPEC §23). A lease has room for only
 * `Limits.leaseKeysMax` keys, so a busy program needs several. The limit on leases bounds the pool.
 *
 * Proof: `test/layers/library/locks/LeasePool.test.ts`.
 */
import * as Effect from "effect/Effect"
import type * as Scope from "effect/Scope"
import { LeaseFull } from "../../../domain/store/lease/Errors.ts"
import type { Leases } from "../../../services/store/Leases.ts"
import * as HeldLease from "./HeldLease.ts"
import * as SharedLease from "./SharedLease.ts"

/**
 * Builds a function that runs `write` under a lease with room for its keys. After `LeaseFull`, `write` runs
 * again under the next lease. Another lease is granted only if all are full.
 */
export const make = Effect.fnUntraced(function* (times: HeldLease.Times, draw = HeldLease.drawId) {
  const context = yield* Effect.context<Leases | Scope.Scope>()
  const makeSlot = Effect.provideContext(SharedLease.make(times, draw), context)
  const slots = new Set([yield* makeSlot])
  return Effect.fnUntraced(function* <A, E, R>(
    write: (lease: SharedLease.SharedLease) => Effect.Effect<A, E, R>
  ) {
    const fullSlots = new Set<Effect.Success<typeof makeSlot>>()
    while (true) {
      // Look again after each refusal, so that the callers of a burst share the lease that the first adds.
      const slot = [...slots].find((each) => !fullSlots.has(each)) ?? (yield* makeSlot)
      slots.add(slot)
      const result = yield* Effect.result(slot(write))
      const isFull = result._tag === "Failure" && result.failure instanceof LeaseFull
      if (!isFull) return yield* Effect.fromResult(result)
      fullSlots.add(slot)
      // Later writes try the full lease last.
      slots.delete(slot)
      slots.add(slot)
    }
  })
})
