/** SPEC §9: a request at an isolated leader waits only until another node is the leader. */
import { expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as TestClock from "effect/testing/TestClock"
import type { MemberId } from "../../../../src/domain/Ids.ts"
import { NotLeader } from "../../../../src/domain/replication/engine/Errors.ts"
import * as Forwarding from "../../../../src/layers/server/forwarding/Forwarding.ts"
import { NodeStatus } from "../../../../src/services/node/NodeStatus.ts"
import { MemberConnection } from "../../../../src/services/server/MemberConnection.ts"
import { start } from "../../../support/Fibers.ts"

it.effect(
  "an unanswered forwarded request fails with LeaderLost soon after another member becomes the leader, but keeps waiting while there is no leader",
  () => {
    let leader: number | undefined = 1
    const parts = Layer.mergeAll(
      Layer.succeed(MemberConnection, { ask: (_member, request) => request({} as never) as never }),
      Layer.succeed(NodeStatus, { read: () => ({ leader }) } as unknown as NodeStatus["Service"])
    )
    return Effect.gen(function* () {
      const orAtLeader = yield* Forwarding.make(10_000)
      const refused = Effect.fail(new NotLeader({ leader: 1 as MemberId }))
      const asking = () => start(Effect.flip(orAtLeader(refused, () => Effect.never)))
      const early = yield* asking()
      yield* TestClock.adjust("3 seconds")
      leader = undefined
      yield* TestClock.adjust("3 seconds")
      expect(early.pollUnsafe()).toBeUndefined()
      leader = 2
      yield* TestClock.adjust("1 second")
      expect(early.pollUnsafe()).toMatchObject({ value: { _tag: "LeaderLost", leader: 1 } })
      // An election that the same leader wins.
      leader = 1
      const late = yield* asking()
      yield* TestClock.adjust("9999 millis")
      expect(late.pollUnsafe()).toBeUndefined()
      yield* TestClock.adjust("1 millis")
      expect(late.pollUnsafe()).toMatchObject({ value: { _tag: "LeaderLost", leader: 1 } })
    }).pipe(Effect.provide(parts))
  }
)
