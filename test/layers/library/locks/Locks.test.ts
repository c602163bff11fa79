/** SPEC §23: a lock has one holder at a time, in arrival order, with growing numbers. Uses a real socket. */
import { describe, expect, it } from "@effect/vitest"
import * as Deferred from "effect/Deferred"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Fiber from "effect/Fiber"
import * as Layer from "effect/Layer"
import * as Queue from "effect/Queue"
import * as Scope from "effect/Scope"
import * as Stream from "effect/Stream"
import * as SealogClient from "../../../../src/layers/client/SealogClient.ts"
import * as LocksLive from "../../../../src/layers/library/locks/LocksLive.ts"
import { Elections } from "../../../../src/services/library/Elections.ts"
import { Locks } from "../../../../src/services/library/Locks.ts"
import { KvStore } from "../../../../src/services/store/KvStore.ts"
import { Leases } from "../../../../src/services/store/Leases.ts"
import { servedNode } from "../../../support/ServedNode.ts"

type Store = KvStore["Service"]

/** Builds programs that each have their own client of one cluster. `over` can wrap a program's store. */
const programs = Effect.map(servedNode, ({ address }) => (over = (store: Store) => store) => {
  const both = Layer.mergeAll(LocksLive.layer({ ttl: "2 seconds" }), LocksLive.elections())
  const client = SealogClient.layer({ endpoints: [address] })
  const store = Layer.effect(KvStore, Effect.map(KvStore, over))
  return Layer.build(Layer.fresh(both.pipe(Layer.provideMerge(store), Layer.provideMerge(client))))
})

describe("a lock", () => {
  it.live("has one holder at a time, in order of arrival, with rising fencing numbers", () =>
    Effect.gen(function* () {
      const another = yield* programs
      const [one, other] = [yield* another(), yield* another()]
      const order: Array<number> = []
      const numbers: Array<number> = []
      let inside = 0
      const free = yield* Deferred.make<void>()
      const isTaken = yield* Deferred.make<void>()
      const { withLock } = yield* Effect.provideContext(Locks, one)
      const first = withLock("job", ({ fencing }) =>
        Effect.gen(function* () {
          numbers.push(fencing)
          yield* Deferred.succeed(isTaken, undefined)
          yield* Deferred.await(free)
        })
      )
      const holding = yield* Effect.forkScoped(first)
      yield* Deferred.await(isTaken)
      const waiting: Array<Fiber.Fiber<void, unknown>> = []
      for (let at = 0; at < 6; at++) {
        const locks = yield* Effect.provideContext(Locks, at % 2 === 0 ? one : other)
        const used = locks.withLock("job", ({ fencing }) =>
          Effect.gen(function* () {
            inside += 1
            expect(inside).toBe(1)
            order.push(at)
            numbers.push(fencing)
            yield* Effect.sleep(1)
            inside -= 1
          })
        )
        waiting.push(yield* Effect.forkScoped(used))
        // Wait until this caller is queued before starting the next.
        const { list } = yield* Effect.provideContext(Leases, one)
        const queuedCount = Effect.map(list, (all) =>
          all.reduce((sum, { keyCount }) => sum + keyCount, 0)
        )
        yield* Effect.repeat(queuedCount, { until: (count) => count === at + 2 })
      }
      yield* Deferred.succeed(free, undefined)
      yield* Fiber.join(holding)
      yield* Effect.forEach(waiting, Fiber.join)
      expect(order).toEqual([0, 1, 2, 3, 4, 5])
      expect(numbers).toEqual(numbers.toSorted((a, b) => a - b))
      expect(new Set(numbers).size).toBe(7)
    })
  )

  it.live(
    "is not blocked by an ordinary key or another lock whose name starts with its own name",
    () =>
      Effect.gen(function* () {
        const context = yield* (yield* programs)()
        const { take, withLock } = yield* Effect.provideContext(Locks, context)
        const store = yield* Effect.provideContext(KvStore, context)
        yield* store.put(Buffer.from("job/settings"), Buffer.from("of somebody else"))
        yield* take("job/nightly")
        expect(yield* withLock("job", () => Effect.succeed("alone"))).toBe("alone")
      }).pipe(Effect.scoped)
  )

  it.live(
    "interrupts its holder and passes to the next waiter when the holder's lease is revoked",
    () =>
      Effect.gen(function* () {
        const another = yield* programs
        const [one, other] = [yield* another(), yield* another()]
        const { withLock } = yield* Effect.provideContext(Locks, one)
        const isTaken = yield* Deferred.make<void>()
        let wasInterrupted = false
        const used = withLock("job", () =>
          Effect.andThen(Deferred.succeed(isTaken, undefined), Effect.never).pipe(
            Effect.onInterrupt(() =>
              Effect.sync(() => {
                wasInterrupted = true
              })
            )
          )
        )
        const holding = yield* Effect.forkScoped(used)
        yield* Deferred.await(isTaken)
        const next = yield* Effect.provideContext(Locks, other)
        const successor = yield* Effect.forkScoped(next.withLock("job", Effect.succeed))
        // Revoke the lease, as if the program had been unreachable for too long.
        const { list, revoke } = yield* Effect.provideContext(Leases, other)
        const [lease] = (yield* list).filter(({ keyCount }) => keyCount > 0)
        yield* revoke(lease!.leaseId)
        expect(yield* Effect.flip(Fiber.join(holding))).toMatchObject({
          _tag: "LockLost",
          name: "job"
        })
        expect(wasInterrupted).toBe(true)
        expect((yield* Fiber.join(successor)).fencing).toBeGreaterThan(0)
      })
  )

  it.live("is released when its scope closes, and skips a waiter that has given up", () =>
    Effect.gen(function* () {
      const one = yield* (yield* programs)()
      const { take } = yield* Effect.provideContext(Locks, one)
      const scope = yield* Scope.make()
      const first = yield* Scope.provide(take("job"), scope)
      const impatient = yield* Effect.forkScoped(Effect.scoped(take("job")))
      yield* Effect.yieldNow
      yield* Fiber.interrupt(impatient)
      yield* Scope.close(scope, Exit.void)
      const second = yield* Effect.scoped(take("job"))
      expect(second.fencing).toBeGreaterThan(first.fencing)
    })
  )

  it.live(
    "passes to a waiter in the same program before its release is committed, but to another program only afterwards",
    () =>
      Effect.gen(function* () {
        const another = yield* programs
        const mayRemove = yield* Deferred.make<void>()
        const slowly = (store: Store): Store => ({
          ...store,
          delete: (...given) => Effect.andThen(Deferred.await(mayRemove), store.delete(...given))
        })
        const [one, other] = [yield* another(slowly), yield* another()]
        const { withLock } = yield* Effect.provideContext(Locks, one)
        const numbers: Array<number> = []
        const used = withLock("job", ({ fencing }) => Effect.sync(() => numbers.push(fencing)))
        yield* Effect.all([used, used, used], { concurrency: "unbounded" })
        yield* used
        expect(numbers).toHaveLength(4)
        expect(numbers).toEqual(numbers.toSorted((a, b) => a - b))
        const elsewhere = yield* Effect.provideContext(Locks, other)
        const waiting = yield* Effect.forkScoped(elsewhere.withLock("job", Effect.succeed))
        const { list } = yield* Effect.provideContext(Leases, other)
        const standing = Effect.map(list, (all) =>
          all.reduce((sum, { keyCount }) => sum + keyCount, 0)
        )
        yield* Effect.repeat(standing, { until: (count) => count === 5 })
        expect(waiting.pollUnsafe()).toBeUndefined()
        yield* Deferred.succeed(mayRemove, undefined)
        expect((yield* Fiber.join(waiting)).fencing).toBeGreaterThan(numbers[3]!)
      })
  )

  it.live("has one holder at a time even if listing its waiters takes several range reads", () =>
    Effect.gen(function* () {
      const few = (store: Store): Store => ({
        ...store,
        range: (options) => store.range({ ...options, limit: 2 })
      })
      const { withLock } = yield* Effect.provideContext(Locks, yield* (yield* programs)(few))
      const numbers: Array<number> = []
      let inside = 0
      const used = withLock("job", ({ fencing }) =>
        Effect.gen(function* () {
          inside += 1
          expect(inside).toBe(1)
          numbers.push(fencing)
          yield* Effect.sleep(1)
          inside -= 1
        })
      )
      const all = Array.from({ length: 9 }, () => used)
      yield* Effect.all(all, { concurrency: "unbounded" })
      expect(numbers).toEqual(numbers.toSorted((a, b) => a - b))
    })
  )
})

it.live(
  "an election among client programs (`Elections.campaign`) has one leader at a time, which the other programs can observe",
  () =>
    Effect.gen(function* () {
      const another = yield* programs
      const [one, other] = [yield* another(), yield* another()]
      const { campaign, leader } = yield* Effect.provideContext(Elections, one)
      const watching = yield* Effect.provideContext(Elections, other)
      expect(yield* leader("boss")).toBeUndefined()
      const leaderNames = yield* Queue.bounded<string | undefined>(100)
      const observe = Stream.runForEach(watching.leaders("boss"), (one) =>
        Queue.offer(leaderNames, one?.value)
      )
      yield* Effect.forkScoped(observe)
      expect(yield* Queue.take(leaderNames)).toBeUndefined()
      const resign = yield* Deferred.make<void>()
      const isLeading = yield* Deferred.make<void>()
      const first = yield* Effect.forkScoped(
        campaign("boss", "n1", () =>
          Effect.andThen(Deferred.succeed(isLeading, undefined), Deferred.await(resign))
        )
      )
      yield* Deferred.await(isLeading)
      expect(yield* watching.leader("boss")).toMatchObject({ value: "n1" })
      expect(yield* Queue.take(leaderNames)).toBe("n1")
      const second = yield* Effect.forkScoped(
        watching.campaign("boss", "n2", () => watching.leader("boss"))
      )
      yield* Deferred.succeed(resign, undefined)
      yield* Fiber.join(first)
      expect(yield* Fiber.join(second)).toMatchObject({ value: "n2" })
      // There may have been no leader between the two.
      expect((yield* Queue.take(leaderNames)) ?? (yield* Queue.take(leaderNames))).toBe("n2")
    })
)
