/** When a restarted member counts as caught up, on the test clock. */
import { describe, expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Fiber from "effect/Fiber"
import { LeaderNotReady } from "../../../src/domain/replication/engine/Errors.ts"
import * as CatchUp from "../../../src/layers/node/CatchUp.ts"
import { start } from "../../support/Fibers.ts"
import { inTime } from "../../support/FrontedCluster.ts"
import { get, put } from "../../support/NodeCalls.ts"
import { TestCluster } from "../../support/TestCluster.ts"

const founders = ["n1", "n2", "n3"]

const allCaughtUp = Effect.gen(function* () {
  const cluster = new TestCluster({ founders })
  yield* Effect.addFinalizer(() => Effect.forEach(cluster.openNames, (name) => cluster.stop(name)))
  yield* inTime(cluster.startAll())
  for (const name of founders) yield* inTime(CatchUp.withLeader(cluster.engine(name)))
  const leader = cluster.readyLeader()!
  return { cluster, leader, follower: founders.find((name) => name !== leader)! }
})

describe("a restarted member", () => {
  it.effect.each([
    ["no message", () => true, false],
    ["heartbeats, but no entries", (tag: string) => tag === "Append", true]
  ] as const)("has not caught up while it receives %s", ([, isLost, knowsLeader]) =>
    Effect.gen(function* () {
      const { cluster, follower, leader } = yield* allCaughtUp
      const id = cluster.memberId(follower)
      yield* inTime(cluster.stop(follower))
      yield* inTime(cluster.on(leader, put("missed", "1")))
      cluster.network.fate = ({ _tag, to }) => (to === id && isLost(_tag) ? [] : [0])
      yield* inTime(cluster.start(follower))
      // `serve` opens its ports first, so a heartbeat may have named the leader by then.
      yield* inTime(Effect.sleep("1 second"))
      expect(cluster.engine(follower).status().leader !== undefined).toBe(knowsLeader)
      const waiting = yield* start(CatchUp.withLeader(cluster.engine(follower)))
      yield* inTime(Effect.sleep("15 seconds"))
      expect(waiting.pollUnsafe()).toBeUndefined()

      cluster.network.fate = () => [0]
      yield* inTime(Fiber.join(waiting))
      expect(yield* cluster.on(follower, get("missed", { stale: true }))).toBe("1")
    })
  )

  it.effect("asks again if it has just won the election, and is not ready to lead", () =>
    Effect.gen(function* () {
      const { cluster, follower } = yield* allCaughtUp
      const engine = cluster.engine(follower)
      const refusals = [Effect.fail(new LeaderNotReady({ awaits: "noop" }))]
      const readIndex = Effect.suspend(() => refusals.pop() ?? engine.readIndex)
      const waiting = yield* start(CatchUp.withLeader({ ...engine, readIndex }))
      yield* inTime(Effect.sleep("1 second"))
      expect({ refusals, exit: waiting.pollUnsafe() }).toEqual({ refusals: [], exit: Exit.void })
    })
  )

  it.effect("never counts as caught up once it has stopped", () =>
    Effect.gen(function* () {
      const { cluster, leader } = yield* allCaughtUp
      const engine = cluster.engine(leader)
      yield* inTime(cluster.stop(leader))
      const waiting = yield* start(CatchUp.withLeader(engine))
      yield* inTime(Effect.sleep("1 second"))
      expect(waiting.pollUnsafe()).toBeUndefined()
    })
  )
})
