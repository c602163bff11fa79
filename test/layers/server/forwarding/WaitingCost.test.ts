/** SPEC §9: a request never reads the node's whole status, which costs a read of the stores' statistics. */
import { expect, it, vi } from "@effect/vitest"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as TestClock from "effect/testing/TestClock"
import { ClusterAdmin, Kv, KvOperation, type KvStore } from "../../../../src/index.ts"
import { NodeStatus } from "../../../../src/services/node/NodeStatus.ts"
import { start } from "../../../support/Fibers.ts"
import { elected, founders, inTime } from "../../../support/FrontedCluster.ts"

it.effect("no member reads its whole status while a follower serves or awaits requests", () =>
  Effect.gen(function* () {
    const { at, cluster, followers, members } = yield* elected()
    const [follower] = followers
    const reads = founders.map((name) =>
      vi.spyOn(Context.get(cluster.services(name), NodeStatus), "read")
    )
    const calls = Effect.all([Kv.put("a", "1"), Kv.getText("a"), Kv.count(), Kv.delete("a")])
    yield* inTime(at(follower, calls))

    const leader = members.at(cluster.memberId(cluster.readyLeader()!))!
    const forwarded = vi.spyOn(leader, "KvWriteAll").mockReturnValue(Effect.never as never)
    const waiting = yield* start(at(follower, Kv.put("a", "2")))
    for (let step = 0; step < 20; step++) yield* TestClock.adjust(50)
    expect(forwarded).toHaveBeenCalledOnce()
    expect(waiting.pollUnsafe()).toBeUndefined()
    expect(reads.map(({ mock }) => mock.calls.length)).toEqual([0, 0, 0])
  })
)

it.effect("a follower forwards every kind of single write as a frame", () =>
  Effect.gen(function* () {
    const { at, cluster, followers, leader, members } = yield* elected()
    yield* inTime(
      at(
        leader,
        ClusterAdmin.use(({ raiseLevel }) => raiseLevel)
      )
    )
    const connection = members.at(cluster.memberId(leader))!
    const tags = ["KvWriteAll", "KvPut", "KvDelete", "KvTxn", "KvTxnExpiring"] as const
    const spies = tags.map((tag) => vi.spyOn(connection, tag))
    const writes = [
      Kv.put("a", "1"),
      Kv.delete("a"),
      Kv.txn({ onSuccess: [KvOperation.put("b", "2")] }),
      Kv.put("c", "3", { ttl: "1 hour" })
    ]
    for (const write of writes) {
      for (const spy of spies) spy.mockClear()
      yield* inTime(at(followers[0], write as Effect.Effect<unknown, unknown, KvStore>))
      expect(tags.filter((_, place) => spies[place]!.mock.calls.length > 0)).toEqual(["KvWriteAll"])
    }
  })
)

it.effect("2,000 puts at once through a follower are each applied once", () =>
  Effect.gen(function* () {
    const { at, followers } = yield* elected()
    const burst = Effect.replicateEffect(Kv.put("a", "1"), 2_000, { concurrency: "unbounded" })
    const revisions = (yield* inTime(at(followers[0], burst))).map(({ revision }) => revision)
    expect([new Set(revisions).size, Math.max(...revisions)]).toEqual([2_000, 2_000])
  })
)
