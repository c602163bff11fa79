/** SPEC §18: a rewrite checks first, changes nothing if it cannot end, and returns only after the copies. */

import { describe, expect, it } from "@effect/vitest"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Logger from "effect/Logger"
import type * as Scope from "effect/Scope"
import * as Stream from "effect/Stream"
import {
  EncryptionAdmin,
  type KekProvider,
  Kv,
  NodeProcedures,
  runProcedure
} from "../../../src/index.ts"
import * as Rewrite from "../../../src/layers/procedures/Rewrite.ts"
import * as RollingScrub from "../../../src/layers/procedures/RollingScrub.ts"
import { answering } from "../../support/Answering.ts"
import { inTime } from "../../support/FrontedCluster.ts"
import { kek } from "../../support/MemoryNode.ts"
import { rewriteInSteps } from "../../support/NodeCalls.ts"
import { besideOlder, besideSlowDisk, upgradedCluster, withClient } from "./UpgradedCluster.ts"

const ignore = () => Effect.void
const rotate = runProcedure(NodeProcedures.rotateDek({ purpose: "storage" }))
const rewrite = withClient((client) => Rewrite.run(client, ignore, ignore))

type Cluster = Effect.Success<ReturnType<typeof upgradedCluster>>

const rewritesOf = ({ members }: Cluster) =>
  members.map((member) => Context.get(member, EncryptionAdmin).status().rewrite)
const levelsOf = ({ statuses }: Cluster) => statuses().map(({ level }) => level)

/** The ids of the keys that seal values, on any member. */
const keysInUse = withClient(({ call }) =>
  Effect.map(call("ClusterAudit"), ({ members }) => [
    ...new Set(members.flatMap(({ audit }) => audit!.values.sealed.map(({ keyId }) => keyId)))
  ])
)

const test = (
  title: string,
  body: () => Generator<Effect.Effect<unknown, unknown, KekProvider | Scope.Scope>, void>
) =>
  it.effect(title, () =>
    inTime(Effect.provide(Effect.gen(body), [kek(), Logger.layer([])]), 200_000)
  )

describe("a rewrite in a cluster of level 12", () => {
  test("warns before the raise, seals all data, and leaves nothing to do for a scrub or a second run", function* () {
    const cluster = yield* upgradedCluster(true)
    yield* Effect.gen(function* () {
      const { keyId } = yield* rotate
      const warnings: Array<unknown> = []
      const warn = (texts: ReadonlyArray<string>) =>
        Effect.sync(() => void warnings.push(texts, levelsOf(cluster)))
      const result = yield* withClient((client) => Rewrite.run(client, ignore, warn))
      expect(warnings).toEqual([[expect.stringContaining("2.0.0 cannot open")], [12, 12, 12]])
      expect(result).toMatchObject({ keyId, wasAlreadyBegun: false, endedIndex: result.begunIndex })
      expect([yield* keysInUse, levelsOf(cluster)]).toEqual([[keyId], [13, 13, 13]])
      const scrub = yield* withClient((client) =>
        RollingScrub.run(client, { again: false }, ignore)
      )
      expect(scrub.members.map(({ wasClean }) => wasClean)).toEqual([true, true, true])
      const generations = () =>
        ["n1", "n2", "n3"].map((name) => cluster.cluster.disk(name).generation)
      const before = generations()
      expect(yield* rewrite).toMatchObject({ begunIndex: result.begunIndex, wasAlreadyBegun: true })
      expect([generations(), yield* Kv.getText("a")]).toEqual([before, "1"])
    }).pipe(Effect.provide(cluster.follower))
  })

  test("leaves a finished store at that level, and so does encryptEverything", function* () {
    const cluster = yield* upgradedCluster(true)
    yield* Effect.gen(function* () {
      expect(yield* rewrite).toMatchObject({ wasAlreadyBegun: true })
      expect((yield* runProcedure(NodeProcedures.encryptEverything())).isClean).toBe(true)
      expect(levelsOf(cluster)).toEqual([12, 12, 12])
    }).pipe(Effect.provide(cluster.follower))
  })

  test("is not needed by encryptEverything once the first key of a finished store is retired", function* () {
    const cluster = yield* upgradedCluster(true, Effect.void)
    yield* Effect.gen(function* () {
      const { keys } = (yield* EncryptionAdmin).status()
      yield* rotate
      const keyId = keys.find(({ purpose }) => purpose === "storage")!.id
      yield* runProcedure(NodeProcedures.retireDek({ keyId }))
      expect(levelsOf(cluster)).toEqual([12, 12, 12])
      expect((yield* runProcedure(NodeProcedures.encryptEverything())).isClean).toBe(true)
      expect(levelsOf(cluster)).toEqual([12, 12, 12])
    }).pipe(Effect.provide(cluster.follower))
  })

  test("copies the files, and stays at that level, after a rewrite that 2.0.0 ended", function* () {
    const cluster = yield* upgradedCluster(true)
    const generations = () =>
      ["n1", "n2", "n3"].map((name) => cluster.cluster.disk(name).generation)
    yield* Effect.provide(Effect.all([rotate, rewriteInSteps, rewrite, rewrite]), cluster.leader)
    expect([generations(), levelsOf(cluster)]).toEqual([
      [1, 1, 1],
      [12, 12, 12]
    ])
  })

  test("checks the room again when it resumes", function* () {
    const { cluster, followerName, leader } = yield* upgradedCluster(true)
    yield* Effect.gen(function* () {
      yield* Effect.all([rotate, withClient(Rewrite.order), Effect.sleep("1 second")])
      cluster.disk(followerName).freeBytes = 300 << 20
      expect(yield* Effect.flip(rewrite)).toMatchObject({
        _tag: "ScrubSpaceLow",
        nodeName: followerName
      })
    }).pipe(Effect.provide(leader))
  })

  test("ends through a member whose commits take longer than a survey", function* () {
    const { cluster, follower, followerName, leader } = yield* upgradedCluster(true)
    const { keyId } = yield* Effect.provide(rotate, leader)
    const slow = { disk: cluster.disk(followerName), commitMillis: 3_000, leader }
    expect(yield* besideSlowDisk(slow, Effect.provide(rewrite, follower))).toMatchObject({ keyId })
  })

  test("repeats if the key is rotated during the copies", function* () {
    const cluster = yield* upgradedCluster(true)
    const keyIds = [(yield* Effect.provide(rotate, cluster.leader)).keyId]
    const rotateOnce = ({ _tag }: Rewrite.Event) =>
      _tag === "MemberScrubbed" && keyIds.length === 1
        ? Effect.orDie(Effect.provide(rotate, cluster.leader)).pipe(
            Effect.flatMap(({ keyId }) => Effect.sync(() => void keyIds.push(keyId)))
          )
        : Effect.void
    yield* Effect.gen(function* () {
      const { keyId } = yield* withClient((client) => Rewrite.run(client, rotateOnce, ignore))
      expect([keyId, yield* keysInUse]).toEqual([keyIds[1], [keyIds[1]]])
    }).pipe(Effect.provide(cluster.leader))
  })

  test("gives up if the key is rotated during every round", function* () {
    const { leader } = yield* upgradedCluster(true)
    const rotateAtLeader = Effect.asVoid(Effect.orDie(Effect.provide(rotate, leader)))
    yield* rotateAtLeader
    const run = withClient((client) =>
      Rewrite.run(
        client,
        ({ _tag }) => (_tag === "ScrubPlanned" ? rotateAtLeader : Effect.void),
        ignore
      )
    )
    expect(yield* Effect.flip(Effect.provide(run, leader))).toMatchObject({
      _tag: "RewriteIncomplete",
      nodeNames: []
    })
  })

  const obstacles = {
    "is silent": "ScrubHeldUp",
    "runs the previous release": "CapabilityCheckFailed",
    "lacks room for a copy": "ScrubSpaceLow"
  }
  for (const [obstacle, tag] of Object.entries(obstacles)) {
    test(`changes nothing, and names the member, if one ${obstacle}`, function* () {
      const cluster = yield* upgradedCluster(true)
      const { followerName, leader } = cluster
      yield* Effect.andThen(Effect.provide(rotate, leader), Effect.sleep("2 seconds"))
      if (obstacle === "is silent") cluster.cluster.isolate(followerName)
      if (obstacle === "lacks room for a copy")
        cluster.cluster.disk(followerName).freeBytes = 300 << 20
      const before = rewritesOf(cluster).map((status) => status?.begunIndex)
      const run = withClient((client) =>
        Rewrite.run(
          obstacle === "runs the previous release" ? besideOlder(client, followerName) : client,
          ignore,
          () => Effect.die("a refused rewrite warns of no raise")
        )
      )
      const failure = yield* Effect.flip(Effect.provide(run, leader))
      expect([failure._tag, failure.message]).toEqual([tag, expect.stringContaining(followerName)])
      expect(levelsOf(cluster)).toEqual([12, 12, 12])
      expect(rewritesOf(cluster).map((status) => status?.begunIndex)).toEqual(before)
    })
  }

  test("counts as unfinished on each member until that member has copied", function* () {
    const cluster = yield* upgradedCluster(true)
    yield* Effect.provide(rotate, cluster.leader)
    const counts: Array<unknown> = []
    const count = Effect.map(Effect.sleep(500), () => {
      const ended = rewritesOf(cluster).filter((status) => status?.endedIndex !== 0)
      const finished = cluster.statuses().filter(({ unfinished }) => unfinished?.length === 0)
      counts.push([ended.length, finished.length])
    })
    const report = ({ _tag }: Rewrite.Event) =>
      _tag === "ScrubPlanned" || _tag === "MemberScrubbed" ? count : Effect.void
    yield* Effect.provide(
      withClient((client) => Rewrite.run(client, report, ignore)),
      cluster.leader
    )
    expect(counts).toEqual([0, 1, 2, 3].map((count) => [count, count]))
  })

  test("is not reported as ended by the encryption while a member has not copied", function* () {
    const { cluster, follower, followerName, leader } = yield* upgradedCluster(false)
    const procedure = NodeProcedures.encryptEverything()
    const events = yield* Stream.runCollect(
      Stream.takeUntil(procedure, ({ _tag }) => _tag === "MemberScrubbed")
    ).pipe(Effect.provide(follower))
    expect(events).toContainEqual({
      _tag: "StepDone",
      step: "rewrite",
      outcome: expect.objectContaining({ endedIndex: 0 })
    })
    const copied = events.at(-1) as Extract<Rewrite.Event, { _tag: "MemberScrubbed" }>
    const leaderName = Context.get(leader, EncryptionAdmin).status().nodeName
    const open = [followerName, "n1", "n2", "n3"].find(
      (name) => name !== copied.member.nodeName && name !== leaderName
    )!
    cluster.isolate(open)
    const encrypt = Effect.provide(runProcedure(procedure), leader)
    expect(yield* encrypt).toMatchObject({ isClean: false, rewrite: { endedIndex: 0 } })
    cluster.heal()
    const { isClean, rewrite } = yield* encrypt
    expect([isClean, rewrite.endedIndex]).toEqual([true, rewrite.begunIndex])
  })
})

describe("the order of a rewrite, through a node that lags behind the leader,", () => {
  const earlier = { keyId: 1, begunIndex: 5, endedIndex: 9 }
  const ordered = { keyId: 2, begunIndex: 20, endedIndex: 0, isByCopy: true }

  /** The entry gets index 20. The node answers with these statuses, and repeats the last one. */
  const orderWith = Effect.fnUntraced(function* (...statuses: ReadonlyArray<object | undefined>) {
    let readCount = 0
    const answers = {
      RewriteByCopy: Effect.succeed({ keyId: 2, index: 20, wasAlreadyBegun: false }),
      EncryptionStatus: Effect.sync(() => ({
        rewrite: statuses[Math.min(readCount++, statuses.length - 1)]
      }))
    }
    const client = answering(answers, { deadlineMillis: 5_000 })
    return { result: yield* inTime(Effect.result(Rewrite.order(client))), readCount }
  })

  it.effect("waits while that node still reports an earlier rewrite", () =>
    Effect.gen(function* () {
      const { result } = yield* orderWith(undefined, earlier, ordered)
      expect(result).toMatchObject({ success: ordered })
    })
  )

  it.effect("accepts a later rewrite, but does not take that node's copy for the end", () =>
    Effect.gen(function* () {
      const later = { keyId: 3, begunIndex: 25, endedIndex: 25, isByCopy: true }
      const { result } = yield* orderWith(later)
      expect(result).toMatchObject({ success: { ...later, endedIndex: 0 } })
    })
  )

  it.effect("pauses between polls, and fails with RewriteNotSeen at the deadline", () =>
    Effect.gen(function* () {
      const { readCount, result } = yield* orderWith(earlier)
      expect(result).toMatchObject({ failure: { _tag: "RewriteNotSeen", begunIndex: 20 } })
      expect(readCount).toBeLessThan(20)
    })
  )
})
