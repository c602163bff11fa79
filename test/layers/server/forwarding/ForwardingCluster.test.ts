/** SPEC §9: forwarding between real engines in one process, on the test clock. */
import { assert, describe, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import { SessionId } from "../../../../src/domain/replication/log/Request.ts"
import { KvStore } from "../../../../src/services/store/KvStore.ts"
import { elected, founders, inTime } from "../../../support/FrontedCluster.ts"
import { enableStorage, get, put, text } from "../../../support/NodeCalls.ts"

describe("the nodes of a cluster that forward requests to their leader", () => {
  it.effect(
    "each serve writes and linearizable reads, whether they are the leader or a follower",
    () =>
      Effect.gen(function* () {
        const { at, cluster, followers, leader } = yield* elected()
        const order = [followers[0], leader, followers[1]]
        for (const [written, name] of order.entries()) {
          assert.deepStrictEqual(yield* inTime(at(name, put("k", `${written}`))), {
            revision: (written + 1) as never
          })
          for (const reader of founders) {
            assert.strictEqual(yield* inTime(at(reader, get("k"))), `${written}`)
          }
        }
        const enabled = yield* inTime(at(followers[0], enableStorage))
        assert.isFalse(enabled.wasAlreadyActive)
        assert.isTrue((yield* inTime(at(leader, enableStorage))).wasAlreadyActive)
        assert.strictEqual(cluster.readyLeader(), leader)
      })
  )

  it.effect("let a client open, use and close one session through different followers", () =>
    Effect.gen(function* () {
      const { at, followers, leader } = yield* elected()
      const sessionId = SessionId.make("5e".repeat(16))
      const write = (sequence: number) =>
        Effect.flatMap(KvStore, (store) =>
          store.put(text("k"), text("v"), { session: { sessionId, sequence } })
        )
      const ask = (name: "openSession" | "closeSession") =>
        Effect.flatMap(KvStore, (store) => store[name](sessionId))
      yield* inTime(at(followers[0], ask("openSession")))
      yield* inTime(at(followers[1], write(1)))
      yield* inTime(at(followers[0], ask("closeSession")))
      const refused = yield* inTime(at(leader, Effect.flip(write(2))))
      assert.strictEqual(refused._tag, "SessionUnknown")
    })
  )

  it.effect("hold a write during an election, and apply it once through the next leader", () =>
    Effect.gen(function* () {
      const { at, cluster, followers, leader, stop } = yield* elected()
      yield* stop(leader)
      const revision = yield* inTime(at(followers[0], put("k", "1")))
      assert.deepStrictEqual(revision, { revision: 1 as never })
      const read = Effect.flatMap(KvStore, (store) => store.get(text("k")))
      const found = yield* inTime(at(followers[1], read))
      assert.strictEqual(found?.revision, 1)
      assert.include(followers, cluster.readyLeader())
    })
  )
})
