/** A cache, a rate limiter and a circuit breaker go on from whatever state `restoreKeys` leaves. */
import { describe, expect, it } from "@effect/vitest"
import * as Clock from "effect/Clock"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Layer from "effect/Layer"
import { CircuitBreaker, Persistable, Persistence, RateLimiter } from "effect/persistence"
import * as Result from "effect/Result"
import * as Schema from "effect/Schema"
import { Kv } from "../../../../src/index.ts"
import * as SealogCircuitBreakerStore from "../../../../src/layers/library/values/SealogCircuitBreakerStore.ts"
import * as SealogKeyValueStore from "../../../../src/layers/library/values/SealogKeyValueStore.ts"
import * as SealogRateLimiterStore from "../../../../src/layers/library/values/SealogRateLimiterStore.ts"
import {
  breakerOf,
  consume,
  good,
  limiterOf,
  running,
  through,
  trip
} from "../../../contracts/LimitStores.ts"
import { backedUpStore } from "../../../support/BackedUpStore.ts"
import { clockAt, inProgram, serviceOf } from "../../../support/LimitPrograms.ts"

class Price extends Persistable.Class<{ readonly payload: { readonly id: string } }>()("Price", {
  primaryKey: ({ id }) => id,
  success: Schema.Int
}) {}

describe.each([
  { overwrite: false, isDeleted: false },
  { overwrite: false, isDeleted: true },
  { overwrite: true, isDeleted: false }
])("after a restore with %j", ({ isDeleted, overwrite }) => {
  const isOldState = isDeleted || overwrite
  const setUp = Effect.gen(function* () {
    const { context, restore, save, store } = yield* backedUpStore()
    const clock = yield* clockAt(0)
    return {
      backUp: save,
      clock,
      open: <A, R>(service: Effect.Effect<A, never, R>) => inProgram(service, { clock, store }),
      restore: Effect.fnUntraced(function* (from: string) {
        if (isDeleted) yield* Effect.provideContext(Kv.deleteRange({ all: true }), context)
        Result.getOrThrow((yield* restore({ from, keys: { all: true }, overwrite })).outcome)
      })
    }
  })

  it.live("a cached entry still expires at its own time", () =>
    Effect.gen(function* () {
      const { backUp, clock, open, restore } = yield* setUp
      const layer = Layer.provide(
        Persistence.layerKvs,
        SealogKeyValueStore.layer({ prefix: "cache/" })
      )
      const persistence = yield* open(serviceOf(Persistence.Persistence, layer))
      const onClock = Effect.provideService(Clock.Clock, clock)
      const prices = yield* onClock(
        persistence.make({ storeId: "prices", timeToLive: () => 1_000 })
      )
      const tea = new Price({ id: "tea" })
      yield* onClock(prices.set(tea, Exit.succeed(1)))
      const from = yield* backUp
      yield* clock.adjust(500)
      yield* onClock(prices.set(tea, Exit.succeed(2)))
      yield* restore(from)
      expect(yield* onClock(prices.get(tea))).toEqual(Exit.succeed(isOldState ? 1 : 2))
      yield* clock.adjust(isOldState ? 501 : 1_001)
      expect(yield* onClock(prices.get(tea))).toBeUndefined()
    })
  )

  it.live("a rate limiter counts on, and then refills", () =>
    Effect.gen(function* () {
      const { backUp, clock, open, restore } = yield* setUp
      const store = yield* open(
        serviceOf(RateLimiter.RateLimiterStore, SealogRateLimiterStore.layer())
      )
      const limiter = yield* limiterOf(store)
      const consumeBoth = Effect.forEach(["fixed-window", "token-bucket"] as const, (algorithm) =>
        consume(limiter, { algorithm })
      )
      yield* consumeBoth
      const from = yield* backUp
      yield* Effect.andThen(consumeBoth, restore(from))
      expect(yield* consumeBoth).toEqual(Array(2).fill(isOldState ? "1 left" : "0 left"))
      yield* clock.adjust(3_000)
      expect(yield* consumeBoth).toEqual(["2 left", "2 left"])
    })
  )

  it.live("a trial call from the backup blocks a circuit only until its claim ends", () =>
    Effect.gen(function* () {
      const { backUp, clock, open, restore } = yield* setUp
      const layer = SealogCircuitBreakerStore.layer({ probeLease: "1 hour" })
      const breaker = yield* breakerOf(
        yield* open(serviceOf(CircuitBreaker.CircuitBreakerStore, layer))
      )
      yield* trip(breaker)
      yield* clock.adjust(1_000)
      const probe = yield* running(breaker)
      const from = yield* backUp
      yield* Effect.andThen(probe.end(good), restore(from))
      expect(yield* through(breaker, good)).toBe(isOldState ? "CircuitHalfOpen" : "good")
      yield* clock.adjust("1 hour")
      expect(yield* through(breaker, good)).toBe("good")
      expect(yield* breaker.state("a")).toMatchObject({ _tag: "Closed" })
    })
  )
})
