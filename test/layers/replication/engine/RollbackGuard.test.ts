/** SPEC §26: a member that lacks entries that it has acknowledged stays out of Raft. */
import { expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Position from "../../../../src/domain/replication/raft/Position.ts"
import { NodeStatus } from "../../../../src/services/node/NodeStatus.ts"
import { ForgetsRollback } from "../../../../src/services/replication/ForgetsRollback.ts"
import { elected, inTime, until } from "../../../support/FrontedCluster.ts"
import { put } from "../../../support/NodeCalls.ts"

it.effect(
  "a member that has lost log entries that it acknowledged neither votes nor is ready, across restarts, until it starts with --forget-rollback",
  () =>
    Effect.gen(function* () {
      const {
        cluster,
        followers: [victim],
        leader,
        stop
      } = yield* elected()
      const to = cluster.memberId(victim)
      cluster.network.fate = (message) => {
        if (message._tag !== "Heartbeat" || message.to !== to) return [0]
        cluster.network.deliver({ ...message, commit: Position.plus(message.commit, 1_000) })
        return []
      }
      yield* until(() => cluster.engine(victim).isRolledBack())
      cluster.network.fate = () => [0]
      yield* inTime(stop(leader))
      for (const restart of [Effect.void, Effect.andThen(stop(victim), cluster.start(victim))]) {
        yield* inTime(Effect.andThen(restart, Effect.sleep(8_000)))
        const { damage, unready } = yield* cluster.on(victim, NodeStatus.status)
        expect([cluster.leader(), damage?.reason]).toEqual([undefined, "rolledBack"])
        expect(unready?.detail).toMatch(/volume was restored.*leader is faulty.*--forget-rollback/)
      }

      for (const forgets of [true, false]) {
        yield* inTime(cluster.stop(victim))
        yield* inTime(Effect.provideService(cluster.start(victim), ForgetsRollback, forgets))
        yield* until(() => cluster.readyLeader() !== undefined)
        yield* inTime(cluster.on(cluster.readyLeader()!, put("k", "v")))
        expect(yield* cluster.on(victim, NodeStatus.status)).not.toHaveProperty("damage")
      }
    })
)
