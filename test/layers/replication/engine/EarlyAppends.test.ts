/** SPEC §10: entries leave while the leader writes them, and never in a term that it could forget. */
import { expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Result from "effect/Result"
import type { GroupId, NodeName } from "../../../../src/domain/Ids.ts"
import * as Members from "../../../../src/domain/membership/members/Members.ts"
import * as HardStateRecord from "../../../../src/domain/replication/log/HardStateRecord.ts"
import { start } from "../../../support/Fibers.ts"
import { inTime, until } from "../../../support/FrontedCluster.ts"
import { put } from "../../../support/NodeCalls.ts"
import { TestCluster } from "../../../support/TestCluster.ts"

it.effect(
  "a leader may send an entry to other members before the entry is on its disk, but never before its term is",
  () =>
    Effect.gen(function* () {
      const cluster = new TestCluster({ founders: ["n1"] })
      yield* Effect.addFinalizer(() => Effect.andThen(cluster.stop("n1"), cluster.stop("n2")))
      yield* cluster.startAll()
      yield* until(() => cluster.readyLeader() !== undefined)
      const opening = yield* start(cluster.start("n2"))
      yield* until(() => cluster.introductionOf("n2") !== undefined)
      const { members } = cluster.applier("n1")
      const id = members.nextMemberId
      const steps = [{ action: "addLearner", member: id }] as const
      const described = [cluster.described("n2", id)]
      expect(Members.memberOf(members, "n2" as NodeName)).toBeUndefined()
      yield* inTime(
        cluster
          .engine("n1")
          .changeMembership(Members.changeOf({ transition: "auto", steps }, described))
      )
      yield* until(() => opening.pollUnsafe() !== undefined)

      const disk = cluster.disk("n1")
      const sent = { early: 0, ofUnwrittenTerm: 0, count: 0 }
      cluster.network.fate = (message) => {
        if (message._tag === "Append" && message.to === id) {
          const record = disk.meta.get("hardState")!
          const written = Result.getOrThrow(HardStateRecord.decode(0 as GroupId, record))
          sent.count += 1
          if (message.entries.some(({ index }) => !disk.entries.has(index))) sent.early += 1
          if (message.term > written.term) sent.ofUnwrittenTerm += 1
        }
        return [0]
      }
      // A sole voter leads in the same moment in which its term begins.
      yield* cluster.stop("n1")
      yield* cluster.start("n1")
      yield* until(() => cluster.readyLeader() !== undefined)
      yield* inTime(cluster.on("n1", put("a", "1")))
      expect(sent.early).toBeGreaterThan(0)
      expect(sent.ofUnwrittenTerm).toBe(0)
    })
)
