/** SPEC §27: when the leader must not act on a purge. */
import { expect, it } from "@effect/vitest"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Level from "../../../../src/domain/membership/level/Level.ts"
import { Purger } from "../../../../src/services/encryption/Purger.ts"
import { keysOf } from "../../../simulation/damage/StateFaults.ts"
import { encrypted } from "../../../support/FlippedRows.ts"
import { elected, inTime, until } from "../../../support/FrontedCluster.ts"

it.effect(
  "a request for the purge status fails at a leader that is cut off from its followers",
  () =>
    Effect.gen(function* () {
      const { cluster, leader } = yield* encrypted(Level.purge)
      const { status } = Context.get(cluster.services(leader), Purger)
      expect(yield* inTime(status)).toEqual({})
      cluster.network.fate = () => []
      expect(yield* inTime(Effect.isFailure(status))).toBe(true)
    })
)

it.effect(
  "a purge that meets damaged rows in the watch history reports the obstacle in its status, and the leader does not halt",
  () =>
    Effect.gen(function* () {
      const { cluster, leader } = yield* encrypted(Level.purge)
      const { begin, status } = Context.get(cluster.services(leader), Purger)
      const { history } = cluster.disk(leader).state.sealedTables
      for (const key of keysOf(history)) history.set(key, Buffer.from(history.get(key)!).reverse())
      yield* inTime(Effect.andThen(begin(0), Effect.sleep(2_000)))
      expect(cluster.engine(leader).halted()).toBeUndefined()
      expect((yield* inTime(status)).obstacle).toContain("sealog check")
    })
)

it.effect(
  "a purge is refused, and writes no log entry, if the cluster's format level is too low",
  () =>
    Effect.gen(function* () {
      const { cluster, leader } = yield* elected({ level: Level.purge - 1 })
      const { begin } = Context.get(cluster.services(leader), Purger)
      const { index } = cluster.applier(leader).position
      expect(yield* inTime(begin(0))).toEqual({ refusal: "level" })
      expect(cluster.applier(leader).position.index).toBe(index)
    })
)

it.effect("a re-elected leader restarts the grace period of a purge", () =>
  Effect.gen(function* () {
    const { cluster, followers, leader } = yield* elected({ level: Level.purge })
    const { begin, status } = Context.get(cluster.services(leader), Purger)
    yield* inTime(Effect.andThen(begin(60_000), Effect.sleep(5_000)))
    const { work } = yield* inTime(status)
    for (const next of [followers[0], leader]) {
      yield* inTime(cluster.engine(cluster.leader()!).transferLeadership(cluster.memberId(next)))
      yield* until(() => cluster.readyLeader() === next)
    }
    expect((yield* inTime(status)).work?.leftCount).toBeGreaterThan(work!.leftCount)
  })
)
