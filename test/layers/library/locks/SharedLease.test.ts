/** SPEC §23: locks and queues keep their shared lease while they use it, and revoke it one TTL later. */
import { describe, expect, it } from "@effect/vitest"
import * as Clock from "effect/Clock"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import * as Latch from "effect/Latch"
import * as Layer from "effect/Layer"
import * as Logger from "effect/Logger"
import * as PersistedQueue from "effect/persistence/PersistedQueue"
import * as Schema from "effect/Schema"
import * as TestClock from "effect/testing/TestClock"
import { AccessDenied } from "../../../../src/domain/membership/grants/Errors.ts"
import { ProposalTimedOut } from "../../../../src/domain/replication/engine/Errors.ts"
import * as SealogPersistedQueue from "../../../../src/layers/library/effect-cluster/SealogPersistedQueue.ts"
import * as LockQueue from "../../../../src/layers/library/locks/LockQueue.ts"
import * as LocksLive from "../../../../src/layers/library/locks/LocksLive.ts"
import * as SharedLease from "../../../../src/layers/library/locks/SharedLease.ts"
import { Elections } from "../../../../src/services/library/Elections.ts"
import { Locks } from "../../../../src/services/library/Locks.ts"
import { KvStore } from "../../../../src/services/store/KvStore.ts"
import { Leases } from "../../../../src/services/store/Leases.ts"
import { settled } from "../../../support/Fibers.ts"
import { quietNode } from "../../../support/QuietNode.ts"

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

describe("if the cluster refuses to delete the key of a released lock", () => {
  const denial = new AccessDenied({ reason: "prefix", name: "billing", missing: "long/" })
  /** Until `widen` runs, the program may not delete the keys of `job`. */
  const setUp = Effect.gen(function* () {
    const store = yield* KvStore
    let isDenied = true
    const remove: typeof store.delete = (key, ...rest) =>
      Effect.suspend(() =>
        isDenied && Buffer.from(key).toString().startsWith("job/")
          ? Effect.fail(denial)
          : store.delete(key, ...rest)
      )
    const timedOut = Effect.fail(new ProposalTimedOut({ timeoutMillis: 1 }))
    const put: typeof store.put = (key, ...rest) =>
      Effect.tap(store.put(key, ...rest), () =>
        Buffer.from(key).toString().startsWith("job/late/") ? timedOut : Effect.void
      )
    const program = yield* Layer.build(
      Layer.provide(
        Layer.merge(locks(), LocksLive.elections({ ttl: ttlMillis })),
        Layer.succeed(KvStore, { ...store, delete: remove, put })
      )
    )
    const { withLock } = Context.get(program, Locks)
    const { campaign } = Context.get(program, Elections)
    const hold = (kind: string, name: string, work: Effect.Effect<void>) =>
      kind === "lock" ? withLock(name, () => work) : campaign(name, "me", () => work)
    const start = Effect.fnUntraced(function* (kind: string, name: string) {
      const done = yield* Latch.make()
      const holder = yield* Effect.forkChild(hold(kind, name, done.await))
      yield* settled
      return Effect.all([done.open, Fiber.join(holder), settled])
    })
    const keyCount = (name: string) =>
      Effect.map(LockQueue.lineOf(store, name, false), ({ entries }) => entries.length)
    const widen = Effect.sync(() => {
      isDenied = false
    })
    return { keyCount, start, widen }
  })

  it.effect.each(["lock", "election"])(
    "the lease of the %s gets no new user, ends with its last user, and the cause is logged once",
    (kind) => {
      const lines: Array<string> = []
      const logger = Logger.make(({ message }) => void lines.push(String(message)))
      return Effect.gen(function* () {
        const { keyCount, start } = yield* setUp
        const endLong = yield* start(kind, "long")
        yield* Effect.flatten(start(kind, "job"))
        const endLater = yield* start(kind, "later")
        const counts = Effect.all([keyCount("long"), keyCount("job"), keyCount("later")])
        yield* pass(2 * ttlMillis)
        expect(yield* counts).toEqual([1, 1, 1])
        yield* endLong
        expect(yield* counts).toEqual([0, 0, 1])
        yield* endLater
        expect(lines.filter((line) => line.includes(denial.message))).toHaveLength(1)
      }).pipe(Effect.provide([quietNode(), Logger.layer([logger])]))
    }
  )

  it.effect("a lease without another user ends at once", () =>
    Effect.gen(function* () {
      const { keyCount, start } = yield* setUp
      yield* Effect.flatten(start("lock", "job"))
      expect([yield* keyCount("job"), yield* leaseCount]).toEqual([0, 0])
    }).pipe(Effect.provide(quietNode()))
  )

  it.effect("the key of a write that timed out ends with the lease's present users too", () =>
    Effect.gen(function* () {
      const { keyCount, start } = yield* setUp
      const endLong = yield* start("lock", "long")
      yield* Effect.flip(Effect.flatten(start("lock", "job/late")))
      const endLater = yield* start("lock", "later")
      expect(yield* keyCount("job/late")).toBe(1)
      yield* endLong
      expect([yield* keyCount("job/late"), yield* keyCount("later")]).toEqual([0, 1])
      yield* endLater
    }).pipe(Effect.provide(quietNode()))
  )

  it.effect("the program deletes the key once it may, and keeps its other locks", () =>
    Effect.gen(function* () {
      const { keyCount, start, widen } = yield* setUp
      const endLong = yield* start("lock", "long")
      yield* Effect.flatten(start("lock", "job"))
      yield* Effect.andThen(widen, pass(ttlMillis))
      expect([yield* keyCount("long"), yield* keyCount("job")]).toEqual([1, 0])
      yield* endLong
    }).pipe(Effect.provide(quietNode()))
  )
})
