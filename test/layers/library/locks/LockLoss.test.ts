/** SPEC §23: the holder of a lock learns of its loss, whichever fiber took the lock. */
import { expect, it } from "@effect/vitest"
import * as Cause from "effect/Cause"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Fiber from "effect/Fiber"
import * as Layer from "effect/Layer"
import * as Logger from "effect/Logger"
import * as Scope from "effect/Scope"
import * as TestClock from "effect/testing/TestClock"
import {
  KekProviderNone,
  Leases,
  Locks,
  MemoryDisk,
  NodeName,
  Sealog,
  SealogLocks
} from "../../../../src/index.ts"
import { LogLines } from "../../../support/LogLines.ts"

const node = (lines = new LogLines()) =>
  SealogLocks.layer({ ttl: "3 seconds" }).pipe(
    Layer.provideMerge(
      Sealog.layerKvMemory({ disk: new MemoryDisk(), nodeName: NodeName.make("n1") })
    ),
    Layer.provide(KekProviderNone.layer),
    Layer.provideMerge(Logger.layer([lines.logger]))
  )

const take = Effect.flatMap(Locks, (locks) => locks.take("index"))
/** Takes the lock as a merged layer does: in a fiber that ends immediately. */
const takeInChild = Effect.flatMap(Effect.forkChild(take), Fiber.join)
const lose = Effect.gen(function* () {
  const { list, revoke } = yield* Leases
  yield* Effect.forEach(yield* list, ({ leaseId }) => revoke(leaseId))
  yield* TestClock.adjust("4 seconds")
})
const exitOf = <A, E, R>(work: Effect.Effect<A, E, R>) =>
  Effect.flatMap(Effect.forkChild(Effect.scoped(work)), Fiber.await)
const reasonOf = (exit: Exit.Exit<unknown, unknown>) =>
  Exit.isFailure(exit) && Cause.squash(exit.cause)
const lockLost = { _tag: "LockLost", name: "index" }

it.effect(
  "losing a lock interrupts the fiber that holds it, and the fiber's Exit contains LockLost",
  () =>
    Effect.gen(function* () {
      const exit = yield* exitOf(Effect.andThen(take, lose))
      expect(reasonOf(exit)).toMatchObject(lockLost)
      expect(Exit.hasInterrupts(exit)).toBe(true)
    }).pipe(Effect.provide(node()))
)

it.effect(
  "losing a lock logs an event and fails the lock's scope with LockLost, even if the fiber that took the lock has ended",
  () => {
    const lines = new LogLines()
    return Effect.gen(function* () {
      expect(reasonOf(yield* exitOf(Effect.andThen(takeInChild, lose)))).toMatchObject(lockLost)
      expect(lines.of("LockLost")).toMatchObject([{ lock: "index", fencing: 1 }])
    }).pipe(Effect.provide(node(lines)))
  }
)

it.effect(
  "losing a lock's lease does not fail a holder that handles it by awaiting `lost`, or that has already released the lock",
  () => {
    const lines = new LogLines()
    return Effect.gen(function* () {
      yield* Effect.scoped(take)
      const work = Effect.flatMap(takeInChild, ({ lost }) => Effect.andThen(lose, lost))
      expect(reasonOf(yield* exitOf(work))).toBe(false)
      expect(lines.of("LockLost")).toHaveLength(1)
    }).pipe(Effect.provide(node(lines)))
  }
)

it.effect(
  "the holder of a lock fails with LockLost if the SealogLocks layer closes while the lock is held",
  () =>
    Effect.gen(function* () {
      const scope = yield* Scope.make()
      const locks = Context.get(yield* Layer.buildWithScope(SealogLocks.layer(), scope), Locks)
      const work = Effect.andThen(
        Effect.provideService(takeInChild, Locks, locks),
        Scope.close(scope, Exit.void)
      )
      expect(reasonOf(yield* exitOf(work))).toMatchObject(lockLost)
    }).pipe(Effect.provide(node()))
)

it.effect(
  "a lock whose lease is not renewed is lost after its TTL, even if the option `grace` is negative",
  () =>
    Effect.gen(function* () {
      const silent = Layer.succeed(Leases, { ...(yield* Leases), keepAlive: () => Effect.never })
      const locks = Layer.provide(SealogLocks.layer({ ttl: 1_000, grace: -5_000 }), silent)
      const work = Effect.flatMap(Locks, ({ withLock }) =>
        withLock("index", () => TestClock.adjust(1_500))
      )
      expect(reasonOf(yield* exitOf(Effect.provide(work, locks)))).toMatchObject(lockLost)
    }).pipe(Effect.provide(node()))
)

it.effect("SealogLocks.layer fails with a typed error if its `ttl` is not a duration", () =>
  Effect.gen(function* () {
    const failure = yield* Effect.flip(
      Effect.provide(take, SealogLocks.layer({ ttl: "soon" as never }))
    )
    expect(failure.message).toContain("ttl is not a duration")
  }).pipe(Effect.provide(node()))
)
