/** SPEC §18: background work rests for the clients and for a slow member, and for nothing else. */
import { expect, it } from "@effect/vitest"
import * as Clock from "effect/Clock"
import * as Duration from "effect/Duration"
import * as Effect from "effect/Effect"
import * as TestClock from "effect/testing/TestClock"
import * as Kv from "../../../src/layers/program/Kv.ts"
import * as BackgroundPace from "../../../src/layers/runtime/BackgroundPace.ts"
import { RaftEngine } from "../../../src/services/engine/RaftEngine.ts"
import { elected, inTime } from "../../support/FrontedCluster.ts"

/** Takes one step, and returns how long the rest after it would be. */
const restOf = Effect.fnUntraced(function* (
  { beginStep }: BackgroundPace.BackgroundPace,
  options?: BackgroundPace.Rest,
  stepMillis = 10
) {
  const rest = beginStep()
  yield* TestClock.adjust(stepMillis)
  let millis = 0
  const sleep = (duration: Duration.Duration) =>
    Effect.sync(() => {
      millis = Math.round(Duration.toMillis(duration))
    })
  yield* Effect.provideService(rest(options), Clock.Clock, { ...(yield* Clock.Clock), sleep })
  return millis
})

it.effect("the rest follows the requests since the step before, at any member", () =>
  Effect.gen(function* () {
    const { at, cluster, followers, leader } = yield* elected({ level: 12 })
    const pace = yield* cluster.on(leader, BackgroundPace.make)
    const puts = (count: number) =>
      inTime(at(leader, Effect.replicateEffect(Kv.put("a", "v"), count)))
    expect(yield* restOf(pace)).toBe(0)
    expect(yield* Effect.andThen(puts(1), restOf(pace))).toBe(20)
    expect(yield* restOf(pace)).toBe(0)
    expect(yield* Effect.andThen(puts(1), restOf(pace, { ownCount: 1 }))).toBe(0)
    expect(yield* Effect.andThen(puts(9), restOf(pace))).toBe(90)
    expect(yield* Effect.andThen(puts(9), restOf(pace, { factorMax: 1 }))).toBe(10)
    expect(yield* Effect.andThen(puts(9), restOf(pace, {}, 200))).toBe(1_000)
    yield* inTime(at(leader, Kv.get("a", { stale: true })))
    expect(yield* restOf(pace)).toBe(20)
    yield* inTime(at(followers[0], Kv.get("a")))
    expect(yield* restOf(pace)).toBe(20)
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
