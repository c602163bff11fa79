/**
 * Asks every other member for its audit, all at once, and looks at the files of this one (SPEC §18).
 *
 * An audit may take minutes, so no time bounds it; a member from which nothing comes, not a byte, is given up
 * by the connection. Proof: `test/layers/front/AuditSurvey.test.ts`.
 */
import * as Cause from "effect/Cause"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import type { AuditedMember } from "../../domain/api/AuditApi.ts"
import type { MemberAudit } from "../../domain/audit/MemberAudit.ts"
import type { NodeStopped, TooManyProposals } from "../../domain/engine/Errors.ts"
import { ClusterAdmin, type MemberStatus } from "../../services/administration/ClusterAdmin.ts"
import { Audit } from "../../services/cleanup/Audit.ts"
import { AuditSurvey } from "../../services/cleanup/AuditSurvey.ts"
import { type AskFailure, MemberConnection } from "../../services/front/MemberConnection.ts"
import { NodeStatus } from "../../services/node/NodeStatus.ts"
import * as RpcConnection from "../wire/Connection.ts"

type Answer = Pick<AuditedMember, "audit" | "unanswered">

const unanswered = (
  reason: NonNullable<AuditedMember["unanswered"]>["reason"],
  message: string
): Answer => ({ unanswered: { reason, message } })

/** Another node may have the address by now, or a wiped one its name. */
const answerOf = (member: MemberStatus, audit: MemberAudit): Answer =>
  audit.incarnation === member.incarnation
    ? { audit }
    : unanswered(
        "OtherNode",
        `at its address answers ${audit.nodeName}, opened from another data directory`
      )

const whyNot = (failure: AskFailure | NodeStopped | TooManyProposals): Answer => {
  // Earlier releases know no other name for it.
  if (failure._tag === "TooManyProposals") return unanswered("RequestDied", failure.message)
  return failure._tag === "RequestDied" && RpcConnection.isUnknownRequest(failure)
    ? unanswered(
        "EarlierRelease",
        "it runs an earlier release, which has no audit; upgrade it and ask again"
      )
    : unanswered(failure._tag, failure.message)
}

const make = Effect.gen(function* () {
  const own = yield* Audit
  const cluster = yield* ClusterAdmin
  const connection = yield* MemberConnection
  const node = yield* NodeStatus

  const asked = (member: MemberStatus): Effect.Effect<Answer> =>
    connection
      .ask(member.id, (other) => other.MemberAudit())
      .pipe(
        Effect.map((audit) => answerOf(member, audit)),
        Effect.catchTag("NotLeader", () =>
          Effect.succeed(unanswered("OtherNode", "at its address answers another node"))
        ),
        Effect.catch((failure) => Effect.succeed(whyNot(failure)))
      )
  const looked = Effect.catchDefect(
    Effect.map(own.read, (audit): Answer => ({ audit })),
    (defect) => Effect.succeed(unanswered("RequestDied", Cause.pretty(Cause.die(defect))))
  )

  return AuditSurvey.of({
    read: Effect.gen(function* () {
      const { clusterId, memberId: self } = node.read()
      const isConfirmed = yield* own.confirmed
      const members = yield* Effect.forEach(
        cluster.members(),
        (member) =>
          Effect.map(member.id === self ? looked : asked(member), (answer): AuditedMember => {
            const { id, nodeName, role } = member
            return { id, nodeName, role, ...answer }
          }),
        // As many as there are members.
        { concurrency: "unbounded" }
      )
      return { clusterId, isConfirmed, members }
    })
  })
})

export const layer: Layer.Layer<
  AuditSurvey,
  never,
  Audit | ClusterAdmin | MemberConnection | NodeStatus
> = Layer.effect(AuditSurvey, make)
