/** SPEC §23: a program's locks take a further lease when one is full, and each lease ends by itself. */
import { expect, it } from "@effect/vitest"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import * as Latch from "effect/Latch"
import * as Layer from "effect/Layer"
import * as TestClock from "effect/testing/TestClock"
import { SealogClient } from "../../../../src/client.ts"
import * as Limits from "../../../../src/domain/Limits.ts"
import { Leases, Locks, SealogLocks } from "../../../../src/index.ts"
import { settled } from "../../../support/Fibers.ts"
import { quietNode } from "../../../support/QuietNode.ts"
import { servedNode } from "../../../support/ServedNode.ts"

const extraCount = 76
const names = Array.from({ length: Limits.leaseKeysMax + extraCount }, (_, at) => `user/${at}`)
const leases = Leases.use(({ list }) =>
  Effect.map(list, (all) => all.toSorted((a, b) => a.keyCount - b.keyCount))
)

/** A program that asks for every lock at once, and holds the locks until `done` opens. */
const burst = Effect.gen(function* () {
  const context = yield* Layer.build(Layer.fresh(SealogLocks.layer({ ttl: "90 seconds" })))
  const { withLock } = Context.get(context, Locks)
  const [done, areAllHeld] = [yield* Latch.make(), yield* Latch.make()]
  let heldCount = 0
  const hold = () => {
    if (++heldCount === names.length) areAllHeld.openUnsafe()
    return done.await
  }
  const fibers = yield* Effect.forEach(names, (name) => Effect.forkScoped(withLock(name, hold)))
  const allHeld = Effect.raceFirst(areAllHeld.await, Fiber.joinAll(fibers))
  return { allHeld, done, fibers, heldCount: () => heldCount }
})

it.effect(
  "a program holds more locks than one lease has keys, and the end of one lease loses only its own locks",
  () =>
    Effect.gen(function* () {
      const { allHeld, done, fibers } = yield* burst
      yield* allHeld
      const all = yield* leases
      expect(all.map(({ keyCount }) => keyCount)).toEqual([extraCount, Limits.leaseKeysMax])
      yield* Leases.use(({ revoke }) => revoke(all[0]!.leaseId))
      // The next renewal finds that the lease has ended.
      yield* Effect.andThen(TestClock.adjust("31 seconds"), settled)
      yield* done.open
      const outcomes = yield* Effect.forEach(fibers, (fiber) =>
        Effect.match(Fiber.join(fiber), { onFailure: ({ _tag }) => _tag, onSuccess: () => "kept" })
      )
      const countOf = (outcome: string) => outcomes.filter((each) => each === outcome).length
      expect([countOf("LockLost"), countOf("kept")]).toEqual([extraCount, Limits.leaseKeysMax])
    }).pipe(Effect.scoped, Effect.provide(quietNode()))
)

it.live("a client waits for more locks than one lease has keys, and gets them all", () =>
  Effect.flatMap(servedNode, ({ address }) =>
    Effect.gen(function* () {
      const holder = yield* burst
      yield* holder.allHeld
      const waiter = yield* burst
      const keyCount = Effect.map(leases, (all) => all.reduce((sum, it) => sum + it.keyCount, 0))
      yield* Effect.raceFirst(
        Effect.repeat(keyCount, { until: (count) => count === 2 * names.length }),
        waiter.allHeld
      )
      expect(waiter.heldCount()).toBe(0)
      yield* Effect.andThen(holder.done.open, waiter.allHeld)
      expect(waiter.heldCount()).toBe(names.length)
    }).pipe(Effect.scoped, Effect.provide(SealogClient.layer({ endpoints: [address] })))
  )
)
