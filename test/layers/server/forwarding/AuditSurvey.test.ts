/** SPEC §18: any node reports the audits of all members. A member that does not respond is not proven. */
import { assert, describe, expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import * as Layer from "effect/Layer"
import * as TestClock from "effect/testing/TestClock"
import type { MemberAudit } from "../../../../src/domain/encryption/audit/MemberAudit.ts"
import type { Incarnation, MemberId, NodeName } from "../../../../src/domain/Ids.ts"
import {
  NodeStopped,
  NotLeader,
  TooManyProposals
} from "../../../../src/domain/replication/engine/Errors.ts"
import {
  ConnectionLost,
  EndpointUnknown,
  EndpointUnreachable,
  RequestDied
} from "../../../../src/domain/server/api/Errors.ts"
import { defaults } from "../../../../src/layers/node/NodeConfigLive.ts"
import * as AuditSurveyLive from "../../../../src/layers/server/forwarding/AuditSurveyLive.ts"
import { Audit } from "../../../../src/services/encryption/Audit.ts"
import { AuditSurvey } from "../../../../src/services/encryption/AuditSurvey.ts"
import { ClusterAdmin } from "../../../../src/services/membership/ClusterAdmin.ts"
import { NodeStatus } from "../../../../src/services/node/NodeStatus.ts"
import { MemberConnection } from "../../../../src/services/server/MemberConnection.ts"
import { start } from "../../../support/Fibers.ts"
import { elected, founders, inTime } from "../../../support/FrontedCluster.ts"
import { cutOver, enableStorage, put } from "../../../support/NodeCalls.ts"

const survey = Effect.flatMap(AuditSurvey, ({ read }) => read)

const nameOf = (id: number) => `n${id}` as NodeName
const incarnationOf = (id: number) => `${id}`.repeat(32) as Incarnation
const auditOf = (id: number) =>
  ({ nodeName: nameOf(id), incarnation: incarnationOf(id) }) as MemberAudit

type Asked = Effect.Effect<MemberAudit, { readonly _tag: string; readonly message: string }>

/** Runs the survey at member 1, with scripted responses from the other members. */
const surveyOver = (own: Audit["Service"], others: ReadonlyArray<Asked>) => {
  const member = (_: unknown, at: number) => ({
    id: (at + 1) as MemberId,
    nodeName: nameOf(at + 1),
    incarnation: incarnationOf(at + 1),
    role: at === 1 ? "learner" : "voter"
  })
  return AuditSurveyLive.layer.pipe(
    Layer.provide([
      Layer.mock(Audit, own),
      Layer.mock(ClusterAdmin, { members: () => [undefined, ...others].map(member) as never }),
      Layer.succeed(MemberConnection, { ask: (id) => others[id - 2] as never }),
      Layer.mock(NodeStatus, { read: () => ({ memberId: 1, clusterId: "c" }) as never })
    ])
  )
}

describe("the encryption audit of a whole cluster", () => {
  it.effect(
    "waits even an hour for a slow member's result, and names each member that returned no result, with the reason",
    () =>
      Effect.gen(function* () {
        const endpoint = "127.0.0.1:7"
        const others: ReadonlyArray<Asked> = [
          Effect.delay(Effect.succeed(auditOf(2)), "1 hour"),
          Effect.fail(new EndpointUnknown({})),
          Effect.fail(new EndpointUnreachable({ endpoint, cause: "ECONNREFUSED" })),
          Effect.fail(new RequestDied({ endpoint, cause: "a bug" })),
          Effect.fail(new NodeStopped({ reason: "it is shutting down" })),
          Effect.fail(new NotLeader({ leader: undefined })),
          Effect.succeed(auditOf(2)),
          Effect.fail(new TooManyProposals({ pendingCount: 1, pendingBytes: 1 }))
        ]
        const own = {
          read: Effect.die(new Error("damaged")),
          confirmed: () => Effect.succeed(true)
        }
        const asking = yield* start(Effect.provide(survey, surveyOver(own, others)))
        yield* TestClock.adjust("59 minutes")
        expect(asking.pollUnsafe()).toBeUndefined()
        yield* TestClock.adjust("1 minute")
        const { isConfirmed, members } = yield* Fiber.join(asking)
        expect(isConfirmed).toBe(true)
        expect(
          members.map(({ audit, unanswered }) => audit?.nodeName ?? unanswered?.reason)
        ).toEqual([
          "RequestDied",
          "n2",
          "EndpointUnknown",
          "EndpointUnreachable",
          "RequestDied",
          "NodeStopped",
          "OtherNode",
          "OtherNode",
          "RequestDied"
        ])
        expect(members[0]!.unanswered!.message).toContain("damaged")
      })
  )

  it.effect("does not take a member's peer address for a mistyped client address", () =>
    Effect.gen(function* () {
      const own = { read: Effect.succeed(auditOf(1)), confirmed: () => Effect.succeed(true) }
      const away = Effect.fail(new EndpointUnreachable({ endpoint: "n2:1", cause: "refused" }))
      const { members } = yield* Effect.provide(survey, surveyOver(own, [away]))
      expect(members[1]!.unanswered!.message).toBe("no node can be reached at n2:1 (refused)")
    })
  )

  it.effect("speaks of no write if the connection to a member is lost", () =>
    Effect.gen(function* () {
      const own = { read: Effect.succeed(auditOf(1)), confirmed: () => Effect.succeed(true) }
      const lost = Effect.fail(new ConnectionLost({ endpoint: "n2:1", cause: "closed" }))
      const { members } = yield* Effect.provide(survey, surveyOver(own, [lost]))
      expect(members[1]!.unanswered!.message).toBe(
        "the connection to n2:1 ended before the response arrived (closed)"
      )
    })
  )

  it.effect("is confirmed although the node's disk delays the leader's confirmation", () =>
    Effect.gen(function* () {
      const { at, cluster, followers, leader } = yield* elected()
      const disk = cluster.disk(followers[0])
      disk.logWriteMillis = 4 * defaults.surveyTimeoutMillis
      yield* inTime(at(leader, put("key", "value")))
      disk.logWriteMillis = 0
      const { isConfirmed } = yield* inTime(at(followers[0], survey))
      // A node cannot stop during a write.
      yield* TestClock.adjust(4 * defaults.surveyTimeoutMillis)
      assert.isTrue(isConfirmed)
    })
  )

  it.effect(
    "covers all members whichever node is asked, and is marked as unconfirmed if there is no leader",
    () =>
      Effect.gen(function* () {
        const { at, followers, leader, stop } = yield* elected()
        yield* inTime(at(followers[0], enableStorage))
        const { cutoverIndex } = yield* inTime(at(followers[1], cutOver))
        for (const asked of founders) {
          const { isConfirmed, members } = yield* inTime(at(asked, survey))
          assert.isTrue(isConfirmed)
          expect(members.map(({ audit, nodeName }) => [nodeName, audit?.nodeName])).toEqual(
            founders.map((name) => [name, name])
          )
          for (const { audit } of members) {
            expect(audit).toMatchObject({ cutoverIndex, logMayKeep: "notWrittenAnew" })
          }
        }
        yield* stop(leader)
        yield* stop(followers[0])
        const { isConfirmed, members } = yield* inTime(at(followers[1], survey))
        assert.isFalse(isConfirmed)
        assert.deepStrictEqual(
          members.filter(({ audit }) => audit !== undefined).map(({ nodeName }) => nodeName),
          [followers[1]]
        )
      })
  )
})
