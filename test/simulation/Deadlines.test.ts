/**
 * A loop that waits for a deadline must end on a virtual clock too. There the deadline can lie a rounding
 * error ahead of the clock, and a timer of that length lets no time pass.
 */
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Layer from "effect/Layer"
import type * as Scope from "effect/Scope"
import { describe, expect, it } from "vitest"
import { NotLeader } from "../../src/domain/replication/engine/Errors.ts"
import * as QuiescenceBarrierLive from "../../src/layers/encryption/cutover/QuiescenceBarrierLive.ts"
import * as HeldLease from "../../src/layers/library/locks/HeldLease.ts"
import * as AdminLockLive from "../../src/layers/membership/AdminLockLive.ts"
import * as NodeConfigLive from "../../src/layers/node/NodeConfigLive.ts"
import * as RetryPolicies from "../../src/layers/server/forwarding/RetryPolicies.ts"
import { AdminLock } from "../../src/services/membership/AdminLock.ts"
import { Leases } from "../../src/services/store/Leases.ts"
import { Sim } from "./Sim.ts"

const deadlineMillis = 1_000
const refusal = new NotLeader({ leader: undefined })
const services = Layer.mergeAll(
  AdminLockLive.layer,
  QuiescenceBarrierLive.layer,
  Layer.mock(Leases, {
    grant: ({ leaseId }) => Effect.succeed({ leaseId }),
    keepAlive: () => Effect.fail(refusal),
    revoke: () => Effect.succeed({ wasThere: true })
  })
).pipe(Layer.provideMerge(NodeConfigLive.layer({ proposalTimeoutMillis: deadlineMillis })))

type Wait = Effect.Effect<unknown, unknown, Layer.Success<typeof services> | Scope.Scope>

const waits: Record<string, Wait> = {
  "for the AdminLock": Effect.gen(function* () {
    const turn = yield* AdminLock
    yield* turn.take("membership")
    yield* Effect.flip(turn.take("membership"))
  }),
  "for an election": Effect.flatMap(RetryPolicies.make, ({ duringElection }) =>
    Effect.flip(duringElection(Effect.fail(refusal)))
  ),
  "for a refused batch to be accepted": Effect.flatMap(
    RetryPolicies.make,
    ({ eachDuringCutover }) => eachDuringCutover(["call"], () => Effect.succeed([refusal]))
  ),
  "for the renewal of a lease": Effect.flatMap(
    HeldLease.make({ ttlMillis: deadlineMillis }),
    (held) => held.lost
  )
}

describe("on a simulated clock with fractional milliseconds,", () => {
  it.each(Object.keys(waits))("the wait %s times out at its deadline despite rounding", (name) => {
    for (let seed = 1; seed <= 50; seed++) {
      const sim = new Sim(seed)
      sim.stepsMax = 10_000
      const startMillis = sim.numbers.next() * 2_000
      sim.advance(startMillis)
      const exit = sim.runUnlessHalted(Effect.provide(Effect.scoped(waits[name]!), services))
      expect(exit !== undefined && Exit.isSuccess(exit), `from ${startMillis} ms`).toBe(true)
      expect(sim.currentTimeMillisUnsafe() - startMillis).toBeCloseTo(deadlineMillis, 2)
    }
  })
})
