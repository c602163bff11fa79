/** SPEC §23: a lock whose lease the caller keeps alive itself. It shares one queue with `Locks`. */
import { describe, expect, it } from "@effect/vitest"
import * as Deferred from "effect/Deferred"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import * as Layer from "effect/Layer"
import * as SealogClient from "../../../../src/layers/client/SealogClient.ts"
import * as HeldLease from "../../../../src/layers/library/locks/HeldLease.ts"
import * as LocksLive from "../../../../src/layers/library/locks/LocksLive.ts"
import * as RemoteLockWaiter from "../../../../src/layers/library/locks/RemoteLockWaiter.ts"
import { Locks } from "../../../../src/services/library/Locks.ts"
import { Leases } from "../../../../src/services/store/Leases.ts"
import { servedNode } from "../../../support/ServedNode.ts"

const services = Effect.flatMap(servedNode, ({ address }) =>
  Layer.build(Layer.provideMerge(LocksLive.layer(), SealogClient.layer({ endpoints: [address] })))
)

const name = "job"
/** Grants a lease for a place. A request for the lock waits for half of the lease's TTL. */
const granted = (ttlMillis: number) =>
  Effect.gen(function* () {
    const { grant } = yield* Leases
    return { name, ...(yield* grant({ ttlMillis, leaseId: HeldLease.drawId() })) }
  })
const long = 600_000
const short = 3_000
const tagOf = <A, E extends { readonly _tag: string }, R>(refused: Effect.Effect<A, E, R>) =>
  Effect.map(Effect.flip(refused), ({ _tag }) => _tag)

describe("a remote waiter's place in a lock's queue", () => {
  it.live(
    "is kept between its requests, in order of arrival, even if another RemoteLockWaiter instance serves them",
    () =>
      Effect.gen(function* () {
        const context = yield* services
        yield* Effect.gen(function* () {
          const places = yield* RemoteLockWaiter.make
          const currentHolder = Effect.map(places.holder(name), (found) =>
            Buffer.from(found!.value).toString()
          )
          const [a, b, c] = [yield* granted(long), yield* granted(short), yield* granted(short)]
          const first = yield* places.take(a, Buffer.from("a"))
          expect(yield* places.take(a)).toEqual(first)
          expect(yield* tagOf(places.take(b, Buffer.from("b")))).toBe("LockHeld")
          expect(yield* currentHolder).toBe("a")
          yield* places.take(a, Buffer.from("another word"))
          expect(yield* currentHolder).toBe("another word")

          // Only the stored queue decides the order: this new instance has no memory of earlier callers.
          const others = yield* RemoteLockWaiter.make
          const patient = (place: RemoteLockWaiter.Place) =>
            Effect.retry(others.take(place), { while: ({ _tag }) => _tag === "LockHeld" })
          const waiting = yield* Effect.forkChild(patient(c))
          const keptAlive = yield* Effect.forkChild(patient(b))
          expect(yield* places.leave(a)).toMatchObject({ deleted: true })
          const second = yield* Fiber.join(keptAlive)
          expect(second.fencing).toBeGreaterThan(first.fencing)
          yield* places.leave(b)
          expect((yield* Fiber.join(waiting)).fencing).toBeGreaterThan(second.fencing)
        }).pipe(Effect.provideContext(context))
      }).pipe(Effect.scoped)
  )

  it.live(
    "is lost when its lease expires, so the lock passes to a waiting caller of `withLock`",
    () =>
      Effect.gen(function* () {
        const context = yield* services
        yield* Effect.gen(function* () {
          const places = yield* RemoteLockWaiter.make
          const { revoke } = yield* Leases
          const { withLock } = yield* Locks
          const place = yield* granted(short)
          const { fencing } = yield* places.take(place)
          const isIn = yield* Deferred.make<number>()
          const free = yield* Deferred.make<void>()
          const holding = yield* Effect.forkChild(
            withLock(name, (held) =>
              Effect.andThen(Deferred.succeed(isIn, held.fencing), Deferred.await(free))
            )
          )
          // The lease is not renewed, as if its holder had died.
          expect(yield* Deferred.await(isIn)).toBeGreaterThan(fencing)
          expect(yield* tagOf(places.take(place))).toBe("LeaseUnknown")
          const late = yield* granted(short)
          expect(yield* tagOf(places.take(late))).toBe("LockHeld")
          yield* revoke(late.leaseId)
          yield* Deferred.succeed(free, undefined)
          yield* Fiber.join(holding)
          expect(yield* Effect.repeat(places.holder(name), { until: (found) => !found })).toBe(
            undefined
          )
        }).pipe(Effect.provideContext(context))
      }).pipe(Effect.scoped)
  )
})
