/** SPEC §18: any member can scrub all members, one at a time. A member that blocks the scrub is named. */
import { describe, expect, it } from "@effect/vitest"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import type { MemberId, NodeName } from "../../../../src/domain/Ids.ts"
import * as ScrubTurn from "../../../../src/layers/server/forwarding/ScrubTurn.ts"
import { ClusterScrub } from "../../../../src/services/encryption/ClusterScrub.ts"
import { NodeStatus } from "../../../../src/services/node/NodeStatus.ts"
import { start } from "../../../support/Fibers.ts"
import { elected, founders, inTime, until } from "../../../support/FrontedCluster.ts"
import { cutOver, enableStorage, get, orderRewrite, put } from "../../../support/NodeCalls.ts"

const plan = (again = false) => Effect.flatMap(ClusterScrub, (scrub) => scrub.plan({ again }))
const member = (id: MemberId) =>
  Effect.flatMap(ClusterScrub, (scrub) => scrub.member(id, { again: false }))

/** An encrypted cluster in which a follower has missed the write that replaced a plaintext value. */
const withLaggingFollower = Effect.gen(function* () {
  const { at, cluster, followers, leader } = yield* elected()
  const [lagging] = followers
  yield* inTime(at(leader, put("a", "in clear")))
  yield* inTime(at(leader, enableStorage))
  yield* inTime(at(leader, cutOver))
  yield* inTime(cluster.engine(lagging).readIndex)
  const id = cluster.memberId(lagging)
  cluster.network.fate = (message) => (message.to === id ? [] : [0])
  yield* inTime(at(leader, put("a", "sealed")))
  const missedIndex = cluster.engine(leader).status().applied
  expect(cluster.engine(lagging).status().applied).toBeLessThan(missedIndex)
  return { at, cluster, lagging, leader, missedIndex, scrub: at(leader, member(id)) }
})

describe("when a cluster scrubs old plaintext from its files", () => {
  it.effect(
    "a follower can fetch the scrub plan, which puts the leader last, and make each member scrub until all are clean",
    () =>
      Effect.gen(function* () {
        const { at, followers, leader } = yield* elected()
        const [asked, other] = followers
        const user = <A, E>(effect: Parameters<typeof at<A, E, ClusterScrub>>[1]) =>
          inTime(at(asked, effect))
        expect(yield* user(Effect.flip(plan()))).toMatchObject({ _tag: "ScrubTooEarly" })
        yield* inTime(at(leader, put("a", "in clear")))
        yield* inTime(at(leader, enableStorage))
        const { cutoverIndex } = yield* inTime(at(leader, cutOver))
        yield* inTime(at(leader, put("a", "sealed")))

        const planned = yield* user(plan())
        expect(planned.cutoverIndex).toBe(cutoverIndex)
        expect(planned.members.map(({ nodeName }) => nodeName)).toEqual([
          ...founders.filter((name) => name !== leader),
          leader
        ])
        for (const { id } of planned.members) {
          const done = yield* user(member(id))
          expect(done).toMatchObject({ wasClean: false, logIndex: cutoverIndex + 1 })
          expect(yield* inTime(at(other, get("a")))).toBe("sealed")
        }
        const after = yield* user(plan())
        expect(after.members.every(({ isClean }) => isClean)).toBe(true)
      })
  )

  it.effect(
    "planning and scrubbing fail while a member is down, with a ScrubHeldUp error that names that member",
    () =>
      Effect.gen(function* () {
        const { at, cluster, followers, leader, stop } = yield* elected()
        yield* inTime(at(leader, enableStorage))
        yield* inTime(at(leader, cutOver))
        const [asked, away] = followers
        const { id } = (yield* inTime(at(asked, plan()))).members.find(
          ({ nodeName }) => nodeName === away
        )!
        yield* inTime(stop(away))
        expect(cluster.openNames).not.toContain(away)
        const heldUp = { _tag: "ScrubHeldUp", nodes: [{ nodeName: away, reason: "silent" }] }
        expect(yield* inTime(at(asked, Effect.flip(plan())))).toMatchObject(heldUp)
        const refusal = yield* inTime(at(asked, Effect.flip(member(id))))
        expect(refusal).toMatchObject(heldUp)
        expect(refusal.message).toContain(`(asked by ${asked}: there is no connection)`)
        const own = member(cluster.memberId(asked))
        expect(yield* inTime(at(asked, Effect.flip(own)))).toMatchObject(heldUp)
      })
  )

  it.effect(
    "a lagging member catches up with the leader before it copies its state into a new file",
    () =>
      Effect.gen(function* () {
        const { cluster, missedIndex, scrub } = yield* withLaggingFollower
        const scrubbing = yield* start(scrub)
        yield* inTime(Effect.sleep(500))
        cluster.network.fate = () => [0]
        const { stateIndex } = yield* inTime(Fiber.join(scrubbing))
        expect(stateIndex).toBeGreaterThanOrEqual(missedIndex)
      })
  )

  it.effect(
    "a member refuses to scrub while another member scrubs, and that member's status shows what its scrub waits for",
    () =>
      Effect.gen(function* () {
        const { at, cluster, lagging, leader, scrub } = yield* withLaggingFollower
        const waitsFor = () =>
          Context.get(cluster.services(lagging), NodeStatus).read().scrubWaitsFor
        const scrubbing = yield* start(scrub)
        yield* until(() => waitsFor() === "catchUp")
        const second = at(leader, member(cluster.memberId(leader)))
        expect(yield* inTime(Effect.flip(second))).toMatchObject({
          ...{ _tag: "ScrubNotDone", reason: "inProgress" },
          ...{ nodeName: leader, runsOn: lagging }
        })
        cluster.network.fate = () => [0]
        yield* inTime(Fiber.join(scrubbing))
        expect(waitsFor()).toBeUndefined()
        expect((yield* inTime(second)).wasClean).toBe(false)
      })
  )

  it.effect("exactly one member succeeds if all members start to scrub at the same time", () =>
    Effect.gen(function* () {
      const { at, cluster, leader } = yield* elected()
      yield* inTime(at(leader, enableStorage))
      yield* inTime(at(leader, cutOver))
      // No scrub can end before the network is repaired.
      cluster.network.fate = () => []
      const scrubs = yield* Effect.forEach(founders, (name) =>
        Effect.forkChild(Effect.result(at(name, member(cluster.memberId(name)))))
      )
      yield* until(() => scrubs.filter((fiber) => fiber.pollUnsafe() !== undefined).length === 2)
      cluster.network.fate = () => [0]
      const results = yield* inTime(Fiber.joinAll(scrubs))
      expect(results.map(({ _tag }) => _tag).toSorted()).toEqual(["Failure", "Failure", "Success"])
    })
  )

  it.effect(
    "a member reports that plaintext values remain, until it scrubs again after the entry of a rewrite",
    () =>
      Effect.gen(function* () {
        const { at, cluster, followers, leader } = yield* elected()
        const scrub = at(leader, member(cluster.memberId(followers[0])))
        yield* inTime(at(leader, put("a", "in clear")))
        yield* inTime(at(leader, enableStorage))
        yield* inTime(at(leader, cutOver))
        for (const wasClean of [false, true]) {
          const result = yield* inTime(scrub)
          expect(result.wasClean).toBe(wasClean)
          expect(result.stays).toContain("values")
        }
        yield* inTime(cluster.on(leader, orderRewrite))
        expect(yield* inTime(scrub)).toMatchObject({ wasClean: false, stays: [] })
      })
  )

  it.effect(
    "a member that cannot catch up with the leader keeps its files, and fails with the reason `behind`",
    () =>
      Effect.gen(function* () {
        const { cluster, lagging, scrub } = yield* withLaggingFollower
        const refused = yield* inTime(Effect.flip(scrub))
        expect(refused).toMatchObject({ _tag: "ScrubNotDone", nodeName: lagging, reason: "behind" })
        expect(cluster.disk(lagging).generation).toBe(0)
      })
  )

  it.effect(
    "a member that is already scrubbing refuses a second scrub, and the first scrub continues",
    () =>
      Effect.gen(function* () {
        const turn = ScrubTurn.make(
          { id: 1 as MemberId, nodeName: "n1" as NodeName },
          Effect.succeed([])
        )
        yield* start(turn.run(Effect.never))
        expect(yield* Effect.flip(turn.run(Effect.void))).toMatchObject({ reason: "inProgress" })
        expect(turn.isClaimed()).toBe(true)
      })
  )
})
