/** SPEC §9, §15: a node whose leader is frozen, or which was removed, never applies a request twice. */
import { assert, describe, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import * as PlainClient from "../../../../scripts/processes/PlainClient.ts"
import { NotLeader } from "../../../../src/domain/replication/engine/Errors.ts"
import { following, proxy, serve } from "../../../support/StubNode.ts"

describe("a node that does not lead", () => {
  it.live(
    "refuses a write at once with NotLeader, and does not forward it, if the node was removed from the cluster",
    () =>
      Effect.gen(function* () {
        let writes = 0
        const beforeWrite = Effect.sync(() => {
          writes += 1
        })
        const leader = yield* serve({ beforeWrite })
        const removed = yield* serve({ ...following(() => leader), removed: "it was removed" })
        const client = yield* PlainClient.connect(removed)
        const refused = yield* Effect.flip(client.put("k", "v"))
        assert.instanceOf(refused, NotLeader)
        assert.match(refused.message, /it was removed$/)
        assert.strictEqual(writes, 0)
        const both = yield* PlainClient.connect([removed, leader])
        assert.deepStrictEqual(yield* both.put("k", "v"), { revision: 1 })
      })
  )

  it.live(
    "does not forward a write to a leader that accepts connections but never answers, and forwards it to the next leader",
    () =>
      Effect.gen(function* () {
        let writes = 0
        const beforeWrite = Effect.sync(() => {
          writes += 1
        })
        const first = yield* proxy(yield* serve({ beforeWrite }))
        yield* first.freeze
        let leader = first.endpoint
        const follower = yield* serve(
          following(() => leader),
          { proposalTimeoutMillis: 10_000 }
        )
        const client = yield* PlainClient.connect(follower)
        const writing = yield* Effect.forkChild(client.put("k", "v"), { startImmediately: true })
        yield* Effect.promise(async () => {
          while (first.acceptedCount() === 0) await new Promise((resolve) => setImmediate(resolve))
        })
        leader = yield* serve({ beforeWrite: Effect.void })
        assert.deepStrictEqual(yield* Fiber.join(writing), { revision: 1 })
        assert.strictEqual(writes, 0)
      })
  )
})
