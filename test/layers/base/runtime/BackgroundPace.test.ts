/** SPEC §18: background work rests for the clients and for a slow member, and for nothing else. */
import { performance } from "node:perf_hooks"
import { describe, expect, it } from "@effect/vitest"
import * as Clock from "effect/Clock"
import * as Duration from "effect/Duration"
import * as Effect from "effect/Effect"
import * as TestClock from "effect/testing/TestClock"
import { vi } from "vitest"
import { Counters } from "../../../../src/domain/base/telemetry/Counters.ts"
import * as BackgroundPace from "../../../../src/layers/base/runtime/BackgroundPace.ts"
import * as Kv from "../../../../src/layers/library/values/Kv.ts"
import { Telemetry } from "../../../../src/services/base/Telemetry.ts"
import { RaftEngine } from "../../../../src/services/replication/RaftEngine.ts"
import { elected, inTime } from "../../../support/FrontedCluster.ts"

/** Takes one step, and returns how long the rest after it would be. */
const restOf = Effect.fnUntraced(function* (
  { beginStep }: BackgroundPace.BackgroundPace,
  options?: BackgroundPace.Rest,
  stepMillis = 10,
  during: Effect.Effect<unknown, unknown> = Effect.void
) {
  const { rest } = beginStep()
  yield* during
  yield* TestClock.adjust(stepMillis)
  let millis = 0
  const sleep = (duration: Duration.Duration) =>
    Effect.sync(() => {
      millis = Math.round(Duration.toMillis(duration))
    })
  yield* Effect.provideService(rest(options), Clock.Clock, { ...(yield* Clock.Clock), sleep })
  return millis
})

/** Runs a job for ten seconds beside clients with a fixed rate, and returns its share of the last five. */
const shareBeside = Effect.fnUntraced(function* (
  rate: number,
  options: BackgroundPace.Rest,
  stepMillis: number
) {
  const counters = new Counters()
  const status = () => ({ commit: 0, progress: new Map() })
  const pace = yield* BackgroundPace.make.pipe(
    Effect.provideService(RaftEngine, { status } as never),
    Effect.provideService(Telemetry, { counters } as never)
  )
  const measured = { workMillis: 0, restMillis: 0 }
  for (let atMillis = 0; atMillis < 10_000; ) {
    const serve = (millis: number) =>
      Effect.sync(() => {
        atMillis += millis
        counters.reads = Math.floor((rate * atMillis) / 1_000)
      })
    const restMillis = yield* restOf(pace, options, stepMillis, serve(stepMillis))
    yield* Effect.andThen(serve(restMillis), TestClock.adjust(restMillis))
    if (atMillis < 5_000) continue
    measured.workMillis += stepMillis
    measured.restMillis += restMillis
  }
  return measured.workMillis / (measured.workMillis + measured.restMillis)
})

it.effect.each([
  [0, {}, 1],
  [10, {}, 0.5],
  [100, {}, 0.1],
  [5_000, { factorMax: 1 }, 0.5]
] as const)(
  "a background job gets less of the time as client requests increase, for short and long steps (%j requests per second, options %j, expected share %j)",
  ([rate, options, share]) =>
    Effect.gen(function* () {
      for (const stepMillis of [20, 100]) {
        const ratio = (yield* shareBeside(rate, options, stepMillis)) / share
        expect(ratio).toBeCloseTo(1, 1)
      }
    })
)

it.effect(
  "a background job pauses for recent client requests at any member, but not for its own requests or old ones",
  () =>
    Effect.gen(function* () {
      const { at, cluster, followers, leader } = yield* elected({ level: 12 })
      const pace = yield* cluster.on(leader, BackgroundPace.make)
      const restAfter = (request: Effect.Effect<unknown, unknown>, options?: BackgroundPace.Rest) =>
        Effect.andThen(TestClock.adjust(3_000), restOf(pace, options, 10, inTime(request)))
      const put = at(leader, Kv.put("a", "v"))
      expect(yield* restAfter(put)).toBeGreaterThan(0)
      expect(yield* restAfter(Effect.void)).toBe(0)
      expect(yield* restAfter(put, { ownCount: 1 })).toBe(0)
      expect(yield* restAfter(at(leader, Kv.get("a", { stale: true })))).toBeGreaterThan(0)
      expect(yield* restAfter(at(followers[0], Kv.get("a")))).toBeGreaterThan(0)
      expect(yield* restOf(pace, {}, 5_000)).toBe(1_000)
    })
)

it.effect.each([
  [{ match: 90, isRecentlyActive: true }, 0],
  [{ match: 50, isRecentlyActive: true }, 90],
  [{ match: 50, isRecentlyActive: false }, 0]
] as const)(
  "a background job slows down for a lagging member only if that member is reachable: %j",
  ([peer, expected]) =>
    Effect.gen(function* () {
      const { cluster, leader } = yield* elected({ level: 12 })
      const status = () => ({ commit: 100, progress: new Map([[2, peer]]) })
      const make = Effect.provideService(BackgroundPace.make, RaftEngine, { status } as never)
      expect(yield* restOf(yield* cluster.on(leader, make))).toBe(expected)
    })
)

describe("on the system clock, a background job's step of 100 ms", () => {
  /** Sets the readings of the clock and the event loop. It is synchronous, so no other code sees them. */
  function restAfter({ lag = 0, rate = 0, waitMillis = 0 }): number {
    const clock = Effect.runSync(Clock.clockWith(Effect.succeed))
    const now = vi.spyOn(clock, "monotonicTimeNanosUnsafe")
    const sleep = vi.spyOn(clock, "sleep").mockReturnValue(Effect.void)
    const loop = vi.spyOn(performance, "eventLoopUtilization")
    try {
      const counters = new Counters()
      const status = () => ({
        commit: lag,
        progress: new Map([[2, { match: 0, isRecentlyActive: true }]])
      })
      const { beginStep } = BackgroundPace.make.pipe(
        Effect.provideService(RaftEngine, { status } as never),
        Effect.provideService(Telemetry, { counters } as never),
        Effect.runSync
      )
      now.mockReturnValue(0n)
      loop.mockReturnValue({ idle: 7_000, active: 0, utilization: 0 })
      const { rest } = beginStep()
      now.mockReturnValue(100_000_000n)
      loop.mockReturnValue({ idle: 7_000 + waitMillis, active: 0, utilization: 0 })
      counters.reads = rate / 10
      Effect.runSync(rest())
      return Math.round(Duration.toMillis(sleep.mock.lastCall?.[0] ?? Duration.zero))
    } finally {
      for (const spy of [now, sleep, loop]) spy.mockRestore()
    }
  }

  it("is followed by a shorter pause if the event loop was idle for part of the step", () => {
    expect(restAfter({ rate: 40, waitMillis: 0 })).toBe(400)
    expect(restAfter({ rate: 40, waitMillis: 50 })).toBe(150)
  })

  it("is followed by a pause of 100 ms if the job only waited for a slow disk while clients are active", () => {
    expect(restAfter({ rate: 10, waitMillis: 99 })).toBe(100)
    expect(restAfter({ rate: 40, waitMillis: 100 })).toBe(100)
  })

  it("is followed by no pause if no client is active and the step mostly waited", () => {
    expect(restAfter({ rate: 0, waitMillis: 99 })).toBe(0)
  })

  it("is followed by a pause of 900 ms if clients are busy or a member lags, even if the step spent time waiting", () => {
    expect(restAfter({ rate: 4_000, waitMillis: 50 })).toBe(900)
    expect(restAfter({ lag: 50, waitMillis: 99 })).toBe(900)
  })
})
