/**
 * Collects the node status or the encryption status of every member (SPEC §12).
 *
 * Proof: `test/layers/server/forwarding/EncryptionSurvey.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Result from "effect/Result"
import * as Explanation from "../../../domain/Explanation.ts"
import type { EncryptionStatus, SurveyedNode } from "../../../domain/server/api/AdminApi.ts"
import { EncryptionAdmin } from "../../../services/encryption/EncryptionAdmin.ts"
import { EncryptionSurvey } from "../../../services/encryption/EncryptionSurvey.ts"
import { ClusterAdmin, type MemberStatus } from "../../../services/membership/ClusterAdmin.ts"
import { NodeConfig } from "../../../services/node/NodeConfig.ts"
import { type AskFailure, MemberConnection } from "../../../services/server/MemberConnection.ts"
import * as Survey from "../../base/runtime/Survey.ts"

type Failure = AskFailure | Survey.OtherNode | Survey.TimedOut

const surveyedNodeOf = ({
  answer,
  member: { endpoint, id, isLeader, nodeName, role }
}: Survey.Reply<MemberStatus, EncryptionStatus, Failure>): SurveyedNode => ({
  id,
  nodeName,
  role,
  isLeader,
  ...(endpoint === undefined ? {} : { endpoint }),
  ...(Result.isSuccess(answer)
    ? { status: answer.success }
    : {
        unanswered: { reason: answer.failure._tag, message: Explanation.of(answer.failure).finding }
      })
})

const make = Effect.gen(function* () {
  const admin = yield* EncryptionAdmin
  const cluster = yield* ClusterAdmin
  const connection = yield* MemberConnection
  const { surveyTimeoutMillis } = yield* NodeConfig

  const read = Effect.gen(function* () {
    const own = admin.status()
    const ask = (member: MemberStatus) =>
      Survey.verifySender(
        member,
        member.id === own.memberId
          ? Effect.succeed(own)
          : connection.ask(member.id, (node) => node.EncryptionStatus())
      )
    const replies = yield* Survey.run(cluster.members(), ask, surveyTimeoutMillis)
    return replies.map(surveyedNodeOf)
  })
  const statuses = Effect.gen(function* () {
    const { memberId: self } = admin.status()
    const others = cluster.members().filter(({ id }) => id !== self)
    const ask = (member: MemberStatus) =>
      Survey.verifySender(
        member,
        connection.ask(member.id, (node) => node.AdminStatus())
      )
    return Survey.answersOf(yield* Survey.run(others, ask, surveyTimeoutMillis))
  })
  return EncryptionSurvey.of({ read, statuses })
})

export const layer: Layer.Layer<
  EncryptionSurvey,
  never,
  ClusterAdmin | EncryptionAdmin | MemberConnection | NodeConfig
> = Layer.effect(EncryptionSurvey, make)
