/** SPEC §15: once a removal is answered, the other voters no longer need the removed node. */
import { expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import { NodeName } from "../../../src/domain/Ids.ts"
import { ClusterAdmin } from "../../../src/services/membership/ClusterAdmin.ts"
import { elected, inTime } from "../../support/FrontedCluster.ts"
import { put } from "../../support/NodeCalls.ts"

const remove = (name: string) => ClusterAdmin.use((admin) => admin.remove(NodeName.make(name)))

const twoVoters = Effect.gen(function* () {
  const fronted = yield* elected()
  const { at, followers, leader, stop } = fronted
  yield* inTime(at(leader, remove(followers[1])))
  yield* stop(followers[1])
  return { ...fronted, follower: followers[0] }
})

it.effect.each([
  [2, "leader"],
  [2, "follower"],
  [3, "leader"]
] as const)(
  "after the leader is removed, writes resume even if its last messages are lost (%i voters, removal requested at the %s)",
  ([count, role]) =>
    Effect.gen(function* () {
      const { at, cluster, crash, followers, leader } = yield* count === 2 ? twoVoters : elected()
      const engine = cluster.engine(leader)
      const { commit, id } = engine.status()
      cluster.network.fate = ({ _tag, from }) => {
        const tellsCommit = _tag === "Append" || _tag === "Heartbeat"
        return from === id && tellsCommit && engine.status().commit > commit ? [] : [0]
      }
      const asked = role === "leader" ? leader : followers[0]
      expect(yield* inTime(Effect.tap(at(asked, remove(leader)), crash(leader)))).toEqual({ id })
      yield* inTime(Effect.sleep(5_000))
      expect(yield* inTime(at(followers[0], put("k", "v")))).toEqual({ revision: 1 })
    })
)

it.effect(
  "a leader that loses power right after removing the only other voter restarts and accepts writes alone",
  () =>
    Effect.gen(function* () {
      const { at, cluster, crash, follower, leader, serve } = yield* twoVoters
      yield* inTime(Effect.andThen(at(leader, remove(follower)), crash(leader)))
      yield* crash(follower)
      yield* inTime(Effect.andThen(cluster.start(leader), serve(leader)))
      expect(yield* inTime(at(leader, put("k", "v")))).toEqual({ revision: 1 })
    })
)

it.effect(
  "removing the leader of two voters fails with QuorumWouldBeLost if the other voter does not take over",
  () =>
    Effect.gen(function* () {
      const { at, cluster, leader } = yield* twoVoters
      cluster.network.fate = ({ _tag }) => (_tag === "TimeoutNow" ? [] : [0])
      const failure = yield* inTime(Effect.flip(at(leader, remove(leader))))
      expect(failure._tag).toBe("QuorumWouldBeLost")
      expect(failure.message).toContain("leader transfer")
      expect(cluster.applier(leader).members.byId.size).toBe(2)
    })
)
