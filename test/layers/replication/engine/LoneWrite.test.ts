/** SPEC §9: a follower acknowledges an entry once, and again only if the leader asks again. */
import { expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import { settled, start } from "../../../support/Fibers.ts"
import { inTime, until } from "../../../support/FrontedCluster.ts"
import { put } from "../../../support/NodeCalls.ts"
import { TestCluster } from "../../../support/TestCluster.ts"

const founders = ["n1", "n2", "n3"]

/** Makes one put while the clock stands still, so that no heartbeat helps. */
const afterPut = Effect.fnUntraced(function* (lostAckCount: number) {
  const cluster = new TestCluster({ founders })
  yield* Effect.addFinalizer(() => Effect.forEach(founders, (name) => cluster.stop(name)))
  yield* inTime(cluster.startAll())
  yield* until(() => cluster.readyLeader() !== undefined)
  yield* settled
  const leader = cluster.readyLeader()!
  const index = cluster.applier(leader).position.index + 1
  const acks: Array<number> = []
  cluster.network.fate = (message) =>
    message._tag === "AppendResponse" && acks.push(message.index) <= lostAckCount ? [] : [0]
  yield* start(cluster.on(leader, put("a", "1")))
  yield* settled
  const applied = () => founders.map((name) => cluster.applier(name).position.index)
  const matches = () =>
    [...cluster.engine(leader).status().progress.values()].map(({ match }) => match)
  return { acks, applied, index, matches }
})

it.effect("each follower answers a lone write once, and applies it without a heartbeat", () =>
  Effect.gen(function* () {
    const { acks, applied, index } = yield* afterPut(0)
    expect(acks).toEqual([index, index])
    expect(applied()).toEqual([index, index, index])
  })
)

it.effect.each([1, 2, 3, 4])(
  "the leader learns that all members hold a lone write, although it misses %i of their answers",
  (lostAckCount) =>
    Effect.gen(function* () {
      const { applied, index, matches } = yield* afterPut(lostAckCount)
      expect(matches()).toContain(index - 1)
      yield* until(() => matches().every((match) => match === index))
      yield* settled
      expect(applied()).toEqual([index, index, index])
    })
)
