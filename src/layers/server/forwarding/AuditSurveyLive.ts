/**
 * Collects the audit of every member, including this node's own (SPEC §18).
 *
 * An audit can take minutes, so the survey has no time limit. A member that goes completely silent is still
 * detected, because the connection to it times out.
 * Proof: `test/layers/server/forwarding/AuditSurvey.test.ts`.
 */
import * as Cause from "effect/Cause"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Result from "effect/Result"
import * as Explanation from "../../../domain/Explanation.ts"
import type { MemberAudit } from "../../../domain/encryption/audit/MemberAudit.ts"
import type {
  NodeStopped,
  NotLeader,
  TooManyProposals
} from "../../../domain/replication/engine/Errors.ts"
import type { AuditedMember } from "../../../domain/server/api/AuditApi.ts"
import { Audit } from "../../../services/encryption/Audit.ts"
import { AuditSurvey } from "../../../services/encryption/AuditSurvey.ts"
import { ClusterAdmin, type MemberStatus } from "../../../services/membership/ClusterAdmin.ts"
import { NodeStatus } from "../../../services/node/NodeStatus.ts"
import { type AskFailure, MemberConnection } from "../../../services/server/MemberConnection.ts"
import * as Survey from "../../base/runtime/Survey.ts"

type Unanswered = NonNullable<AuditedMember["unanswered"]>
type Failure = AskFailure | NodeStopped | NotLeader | Survey.OtherNode | TooManyProposals

const unansweredOf = (failure: Failure): Unanswered => {
  const reason = failure._tag
  // The advice of a lost connection concerns a write.
  const message = Explanation.of(failure).finding
  // Here `NotLeader` means that the request reached a different node than the intended member.
  if (reason === "NotLeader") {
    return { reason: "OtherNode", message: "another node answers at its address" }
  }
  // Release 2.0.0 cannot decode the reason `TooManyProposals`.
  if (reason === "TooManyProposals") return { reason: "RequestDied", message }
  return { reason, message }
}

const make = Effect.gen(function* () {
  const own = yield* Audit
  const cluster = yield* ClusterAdmin
  const connection = yield* MemberConnection
  const node = yield* NodeStatus

  const auditHere = Effect.catchDefect(own.read, (defect) =>
    Effect.fail<Unanswered>({ reason: "RequestDied", message: Cause.pretty(Cause.die(defect)) })
  )
  const auditAt = (member: MemberStatus): Effect.Effect<MemberAudit, Unanswered> => {
    const audit = connection.ask(member.id, (other) => other.MemberAudit())
    return Effect.mapError(Survey.verifySender(member, audit), unansweredOf)
  }

  return AuditSurvey.of({
    read: Effect.gen(function* () {
      const { clusterId, memberId: self } = node.read()
      const isConfirmed = yield* own.confirmed(Number.POSITIVE_INFINITY)
      const replies = yield* Survey.runWithoutTimeLimit(cluster.members(), (member) =>
        member.id === self ? auditHere : auditAt(member)
      )
      const members = replies.map(
        ({ answer, member: { id, nodeName, role } }): AuditedMember => ({
          id,
          nodeName,
          role,
          ...(Result.isSuccess(answer) ? { audit: answer.success } : { unanswered: answer.failure })
        })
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
