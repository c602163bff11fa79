/**
 * SPEC §23: a program learns that it has lost a lease before another can acquire what the lease protected.
 */
import { expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import * as Layer from "effect/Layer"
import * as TestClock from "effect/testing/TestClock"
import { NotLeader } from "../../../../src/domain/replication/engine/Errors.ts"
import { LeaseUnknown } from "../../../../src/domain/store/lease/Errors.ts"
import * as HeldLease from "../../../../src/layers/library/locks/HeldLease.ts"
import { Leases } from "../../../../src/services/store/Leases.ts"

const ttlMillis = 3_000

/** A fake lease service with this `keepAlive`. */
const leasesOf = (keepAlive: Leases["Service"]["keepAlive"], calls: Array<string> = []) =>
  Layer.mock(Leases, {
    grant: ({ leaseId }) =>
      Effect.as(
        Effect.sync(() => calls.push("grant")),
        { leaseId }
      ),
    keepAlive: (leaseId) =>
      Effect.andThen(
        Effect.sync(() => calls.push("keep")),
        keepAlive(leaseId)
      ),
    revoke: () =>
      Effect.as(
        Effect.sync(() => calls.push("revoke")),
        { wasThere: true }
      )
  })

it.effect(
  "HeldLease keeps renewing its lease while its scope is open, and revokes the lease when the scope closes",
  () => {
    const calls: Array<string> = []
    return Effect.gen(function* () {
      yield* Effect.scoped(
        Effect.gen(function* () {
          const held = yield* HeldLease.make({ ttlMillis })
          yield* TestClock.adjust(10 * ttlMillis)
          expect(held.isLost()).toBe(false)
        })
      )
      const keeps = calls.filter((call) => call === "keep").length
      expect(keeps).toBeGreaterThanOrEqual(30)
      expect(keeps).toBeLessThan(35)
      expect([calls[0], calls.at(-1)]).toEqual(["grant", "revoke"])
    }).pipe(Effect.provide(leasesOf(() => Effect.succeed({ ttlMillis }), calls)))
  }
)

it.effect("HeldLease reports its lease as lost if no renewal is answered for one TTL", () =>
  Effect.gen(function* () {
    const held = yield* HeldLease.make({ ttlMillis })
    const loss = yield* Effect.forkScoped(held.lost)
    yield* TestClock.adjust(ttlMillis - 1)
    expect([held.isLost(), loss.pollUnsafe()]).toEqual([false, undefined])
    yield* TestClock.adjust(1)
    expect(held.isLost()).toBe(true)
    yield* TestClock.adjust(1)
    expect(loss.pollUnsafe()).toBeDefined()
  }).pipe(Effect.provide(leasesOf(() => Effect.never)))
)

it.effect(
  "HeldLease keeps its lease if some renewals fail with NotLeader, but reports it as lost if a renewal fails with LeaseUnknown",
  () => {
    let refusals = 0
    const elections = leasesOf(() =>
      ++refusals % 4 === 0
        ? Effect.succeed({ ttlMillis })
        : Effect.fail(new NotLeader({ leader: undefined }))
    )
    const gone = leasesOf((leaseId) => Effect.fail(new LeaseUnknown({ leaseId })))
    return Effect.gen(function* () {
      const held = yield* Effect.provide(HeldLease.make({ ttlMillis }), elections)
      yield* TestClock.adjust(5 * ttlMillis)
      expect(held.isLost()).toBe(false)
      const revoked = yield* Effect.provide(HeldLease.make({ ttlMillis }), gone)
      yield* TestClock.adjust(1)
      expect(revoked.isLost()).toBe(true)
    })
  }
)

it.effect(
  "HeldLease counts the TTL from when a renewal was sent, so a late response does not delay reporting the lease as lost",
  () =>
    Effect.gen(function* () {
      const held = yield* HeldLease.make({ ttlMillis })
      const waiter = yield* Effect.forkScoped(held.lost)
      yield* TestClock.adjust(ttlMillis + 1)
      expect(waiter.pollUnsafe()).toBeDefined()
    }).pipe(Effect.provide(leasesOf(() => Effect.as(Effect.sleep(ttlMillis - 100), { ttlMillis }))))
)

it.effect("HeldLease keeps its lease if one renewal is answered late, but within the TTL", () => {
  let count = 0
  const lateOnce = () =>
    Effect.as(Effect.sleep(count++ === 0 ? 0.8 * ttlMillis : 10), { ttlMillis })
  return Effect.gen(function* () {
    const held = yield* HeldLease.make({ ttlMillis })
    yield* TestClock.adjust(3 * ttlMillis)
    expect(held.isLost()).toBe(false)
  }).pipe(Effect.provide(leasesOf(lateOnce)))
})

it.effect(
  "HeldLease keeps a lease whose grant has waited for more than a TTL behind an upload",
  () =>
    Effect.gen(function* () {
      const making = yield* Effect.forkChild(HeldLease.make({ ttlMillis }))
      yield* TestClock.adjust(5 * ttlMillis)
      expect((yield* Fiber.join(making)).isLost()).toBe(false)
    }).pipe(
      Effect.updateService(Leases, (leases) => ({
        ...leases,
        grant: (request) => Effect.delay(leases.grant(request), 2 * ttlMillis)
      })),
      Effect.provide(leasesOf(() => Effect.succeed({ ttlMillis })))
    )
)
