/** SPEC §18: background work rests for the clients and for a slow member, and for nothing else. */
import { expect, it } from "@effect/vitest"
import * as Clock from "effect/Clock"
import * as Duration from "effect/Duration"
import * as Effect from "effect/Effect"
import * as TestClock from "effect/testing/TestClock"
import { Counters } from "../../../src/domain/telemetry/Counters.ts"
import * as Kv from "../../../src/layers/program/Kv.ts"
import * as BackgroundPace from "../../../src/layers/runtime/BackgroundPace.ts"
import { RaftEngine } from "../../../src/services/engine/RaftEngine.ts"
import { Telemetry } from "../../../src/services/telemetry/Telemetry.ts"
import { elected, inTime } from "../../support/FrontedCluster.ts"

/** Takes one step, and returns how long the rest after it would be. */
const restOf = Effect.fnUntraced(function* (
  { beginStep }: BackgroundPace.BackgroundPace,
  options?: BackgroundPace.Rest,
  stepMillis = 10,
  during: Effect.Effect<unknown, unknown> = Effect.void
) {
  const rest = beginStep()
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
  [0, { isUrgent: true }, 1],
  [10, { isUrgent: true }, 0.5],
  [100, { isUrgent: true }, 0.24],
  [5_000, { isUrgent: true }, 0.1],
  [0, {}, 1],
  [10, {}, 0.5],
  [100, {}, 0.1],
  [5_000, { factorMax: 1 }, 0.5]
] as const)(
  "a job's share follows the rate, however long a step takes: %j",
  ([rate, options, share]) =>
    Effect.gen(function* () {
      for (const stepMillis of [20, 100]) {
        const ratio = (yield* shareBeside(rate, options, stepMillis)) / share
        expect(ratio).toBeCloseTo(1, 1)
      }
    })
)

it.effect("the rate counts the requests at any member, but not the job's own or old ones", () =>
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
] as const)("only a member that lags and answers slows the job: %j", ([peer, expected]) =>
  Effect.gen(function* () {
    const { cluster, leader } = yield* elected({ level: 12 })
    const status = () => ({ commit: 100, progress: new Map([[2, peer]]) })
    const make = Effect.provideService(BackgroundPace.make, RaftEngine, { status } as never)
    expect(yield* restOf(yield* cluster.on(leader, make))).toBe(expected)
  })
)
