/** SPEC §23: locks and queues keep their shared lease while they use it, and revoke it one TTL later. */
import { describe, expect, it } from "@effect/vitest"
import * as Clock from "effect/Clock"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import * as Latch from "effect/Latch"
import * as Layer from "effect/Layer"
import * as PersistedQueue from "effect/persistence/PersistedQueue"
import * as Schema from "effect/Schema"
import * as TestClock from "effect/testing/TestClock"
import * as SealogPersistedQueue from "../../../src/layers/effect-cluster/SealogPersistedQueue.ts"
import * as LocksLive from "../../../src/layers/locks/LocksLive.ts"
import * as SharedLease from "../../../src/layers/locks/SharedLease.ts"
import { KvStore } from "../../../src/services/requests/KvStore.ts"
import { Leases } from "../../../src/services/requests/Leases.ts"
import { settled } from "../../support/Fibers.ts"
import { quietNode } from "../../support/QuietNode.ts"

const ttlMillis = 3_000
const locks = () => LocksLive.layer({ ttl: ttlMillis })
const leaseCount = Leases.use(({ list }) => Effect.map(list, ({ length }) => length))
/** Advances the clock in steps, so that each renewal is answered in time. */
const pass = Effect.fnUntraced(function* (millis: number) {
  for (let passed = 0; passed < millis; passed += 500)
    yield* Effect.andThen(settled, TestClock.adjust(500))
  yield* settled
})

/** Checks that the lease outlives a long use, and then lives for one more TTL. */
const checkLongUse = Effect.fnUntraced(function* <E, R>(
  use: (work: Effect.Effect<void>) => Effect.Effect<unknown, E, R>
) {
  const done = yield* Latch.make()
  const user = yield* Effect.forkChild(use(done.await))
  yield* pass(4 * ttlMillis)
  const counts = [yield* leaseCount]
  yield* Effect.andThen(done.open, Fiber.join(user))
  for (const millis of [ttlMillis - 500, 1_000])
    counts.push(yield* Effect.andThen(pass(millis), leaseCount))
  expect(counts).toEqual([1, 1, 0])
})

describe("the lease that a program's locks or queue items share", () => {
  it.effect("stays alive while a lock is held, and is revoked one TTL after the release", () =>
    checkLongUse(LocksLive.withLock("a")).pipe(
      Effect.provide(Layer.provideMerge(locks(), quietNode()))
    )
  )

  it.effect("stays alive while a queue item is processed, and is revoked one TTL afterwards", () =>
    Effect.gen(function* () {
      const queue = yield* PersistedQueue.make({ name: "q", schema: Schema.Int })
      yield* queue.offer(1)
      yield* checkLongUse((work) => queue.take(() => work))
    }).pipe(
      Effect.provide(
        PersistedQueue.layer.pipe(
          Layer.provide(SealogPersistedQueue.layer({ lockExpiration: ttlMillis })),
          Layer.provideMerge(quietNode())
        )
      )
    )
  )

  it.effect(
    "stays alive while an interrupted lock attempt still has a write pending, and is revoked one TTL afterwards",
    () =>
      checkLongUse(
        Effect.fnUntraced(function* (work) {
          const store = yield* KvStore
          const put: typeof store.put = (...input) => Effect.andThen(work, store.put(...input))
          const slow = yield* Layer.build(
            Layer.provide(locks(), Layer.succeed(KvStore, { ...store, put }))
          )
          yield* Effect.timeoutOption(
            Effect.provide(LocksLive.withLock(Effect.void, "a"), slow),
            500
          )
          yield* work
        })
      ).pipe(Effect.scoped, Effect.provide(quietNode()))
  )
})

it.effect(
  "a caller that waits for a lock for several TTLs keeps the same lease, and then gets the lock",
  () =>
    Effect.gen(function* () {
      const done = yield* Latch.make()
      const start = (work: Effect.Effect<void>) =>
        Effect.forkChild(Effect.provide(LocksLive.withLock(work, "a"), Layer.fresh(locks())))
      yield* Effect.andThen(start(done.await), settled)
      const waiter = yield* start(Effect.void)
      const ids = Leases.use(({ list }) =>
        Effect.map(list, (all) => all.map(({ leaseId }) => leaseId))
      )
      const before = yield* Effect.andThen(pass(500), ids)
      expect([before.length, yield* Effect.andThen(pass(4 * ttlMillis), ids)]).toEqual([2, before])
      yield* Effect.andThen(done.open, Fiber.join(waiter))
    }).pipe(Effect.provide(quietNode()))
)

it.effect.each([-1, 0, 1])(
  "a caller gets a valid lease if it arrives just as the program starts to revoke its idle shared lease (offset: %i ms)",
  (millis) =>
    Effect.gen(function* () {
      const revoked = new Set<string>()
      const leases = Layer.mock(Leases, {
        grant: ({ leaseId }) => Effect.succeed({ leaseId }),
        keepAlive: () => Effect.succeed({ ttlMillis }),
        revoke: (leaseId) =>
          Effect.sync(() => revoked.add(leaseId)).pipe(
            Effect.andThen(Effect.sleep(100)),
            Effect.as({ wasThere: true })
          )
      })
      const withLease = yield* Effect.provide(SharedLease.make({ ttlMillis }), leases)
      // This timer is set first, so the caller can also arrive in the very turn of the revocation.
      const racer = yield* withLease((lease) => Effect.as(Effect.sleep(2 * ttlMillis), lease)).pipe(
        Effect.map((lease) => ({
          ...lease,
          isLive: !lease.isLost() && !revoked.has(lease.leaseId)
        })),
        Effect.delay(ttlMillis + millis),
        Effect.forkChild({ startImmediately: true })
      )
      const first = yield* withLease(Effect.succeed)
      yield* pass(5 * ttlMillis)
      const second = yield* Fiber.join(racer)
      expect(second.isLive).toBe(true)
      if (millis !== 0) expect(second.leaseId === first.leaseId).toBe(millis < 0)
    })
)

it.effect(
  "an idle program that has released a lock sets at most one more timer an hour than a program that never took one",
  () =>
    Effect.gen(function* () {
      const clock = yield* Clock.Clock
      const timersAfter = (
        use: Effect.Effect<unknown, unknown, Layer.Success<ReturnType<typeof locks>>>
      ) => {
        let count = 0
        const sleep: typeof clock.sleep = (time) => {
          count += 1
          return clock.sleep(time)
        }
        return Effect.gen(function* () {
          yield* Effect.andThen(use, Effect.andThen(pass(10_000), TestClock.adjust("10 minutes")))
          count = 0
          yield* TestClock.adjust("1 hour")
          return count
        }).pipe(
          Effect.provide(Layer.provideMerge(locks(), quietNode())),
          Effect.provideService(Clock.Clock, { ...clock, sleep })
        )
      }
      const withoutLock = yield* timersAfter(Effect.void)
      expect(yield* timersAfter(LocksLive.withLock(Effect.void, "a"))).toBeLessThanOrEqual(
        withoutLock + 1
      )
    })
)
