/** SPEC §8: the leader's disk fills up in an in-process cluster on the test clock. */
import { assert, describe, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as TestClock from "effect/testing/TestClock"
import { pauseMillis } from "../../../src/domain/replication/engine/SpaceHandOver.ts"
import * as NodeConfigLive from "../../../src/layers/node/NodeConfigLive.ts"
import { elected, inTime, until } from "../../support/FrontedCluster.ts"
import { get, put } from "../../support/NodeCalls.ts"

const { freeBytesMin } = NodeConfigLive.defaults

describe("a leader whose disk fills up", () => {
  it.effect(
    "transfers the leadership to the member with free disk space, and writes then succeed through every node",
    () =>
      Effect.gen(function* () {
        const { at, cluster, followers, leader } = yield* elected()
        yield* inTime(at(leader, put("k", "0")))
        const [full, ample] = followers
        for (const name of [leader, full]) cluster.disk(name).freeBytes = freeBytesMin
        const refused = yield* Effect.flip(inTime(at(leader, put("k", "1"))))
        assert.strictEqual(refused._tag, "SpaceLow")
        yield* until(() => cluster.readyLeader() === ample)
        for (const name of [leader, full, ample]) {
          yield* inTime(at(name, put("k", name)))
          assert.strictEqual(yield* inTime(at(full, get("k"))), name)
        }
      })
  )

  it.effect(
    "stays leader if no member has free disk space, and transfers the leadership at most once a minute",
    () =>
      Effect.gen(function* () {
        const { at, cluster, followers, leader } = yield* elected()
        const names = [leader, ...followers]
        for (const name of names) cluster.disk(name).freeBytes = freeBytesMin
        const { term } = cluster.engine(leader).status()
        for (let second = 0; second < 30; second++) yield* TestClock.adjust(1_000)
        assert.strictEqual(cluster.engine(leader).status().term, term)

        // First only a follower has free space, then only the original leader.
        cluster.disk(followers[0]).freeBytes = 2 * freeBytesMin
        yield* until(() => cluster.readyLeader() === followers[0])
        cluster.disk(followers[0]).freeBytes = freeBytesMin
        cluster.disk(leader).freeBytes = 2 * freeBytesMin
        yield* until(() => cluster.readyLeader() === leader)
        cluster.disk(leader).freeBytes = freeBytesMin
        cluster.disk(followers[1]).freeBytes = 2 * freeBytesMin
        const handedOver = cluster.engine(leader).status().term
        for (let second = 0; second < pauseMillis / 2_000; second++) yield* TestClock.adjust(1_000)
        assert.strictEqual(cluster.engine(leader).status().term, handedOver)
        yield* until(() => cluster.readyLeader() === followers[1])
        yield* inTime(at(leader, put("k", "1")))
      })
  )
})
