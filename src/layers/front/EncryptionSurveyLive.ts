/**
 * Asks every other member for its status, or that of its encryption, all at once (SPEC §12).
 *
 * Each is asked for itself, within the same bound, and whoever does not answer is named with the reason.
 * Proof: `test/layers/front/EncryptionSurvey.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import type { RpcClientError } from "effect/rpc/RpcClientError"
import type { EncryptionStatus, SurveyedNode } from "../../domain/api/AdminApi.ts"
import type { AccessDenied } from "../../domain/grants/Errors.ts"
import type { MemberId } from "../../domain/Ids.ts"
import { ClusterAdmin, type MemberStatus } from "../../services/administration/ClusterAdmin.ts"
import { EncryptionAdmin } from "../../services/encryption/EncryptionAdmin.ts"
import { EncryptionSurvey } from "../../services/encryption/EncryptionSurvey.ts"
import { type Member, MemberConnection } from "../../services/front/MemberConnection.ts"
import { NodeConfig } from "../../services/node/NodeConfig.ts"
import * as RunningClock from "../RunningClock.ts"

type Answer = Pick<SurveyedNode, "status" | "unanswered">

const unanswered = (
  reason: NonNullable<SurveyedNode["unanswered"]>["reason"],
  message: string
): Answer => ({ unanswered: { reason, message } })

/** Another node may have the address by now, or a wiped one its name. */
const answerOf = (member: MemberStatus, status: EncryptionStatus): Answer =>
  status.incarnation === member.incarnation
    ? { status }
    : unanswered(
        "OtherNode",
        `at its address answers ${status.nodeName}, opened from another data directory; it was wiped or its address was given away`
      )

const surveyed = (
  { endpoint, id, isLeader, nodeName, role }: MemberStatus,
  answer: Answer
): SurveyedNode => ({
  id,
  nodeName,
  role,
  isLeader,
  ...(endpoint === undefined ? {} : { endpoint }),
  ...answer
})

const make = Effect.gen(function* () {
  const admin = yield* EncryptionAdmin
  const cluster = yield* ClusterAdmin
  const ask = yield* makeAsk
  const read = Effect.suspend(() => {
    const own = admin.status()
    return Effect.forEach(
      cluster.members(),
      (member) =>
        Effect.map(
          member.id === own.memberId
            ? Effect.succeed(own)
            : ask(member.id, (node) => node.EncryptionStatus()),
          (answer) => surveyed(member, "phase" in answer ? answerOf(member, answer) : answer)
        ),
      // As many as there are members.
      { concurrency: "unbounded" }
    )
  })
  const statuses = Effect.suspend(() => {
    const { memberId: self } = admin.status()
    const others = cluster.members().filter(({ id }) => id !== self)
    return Effect.forEach(others, ({ id }) => ask(id, (node) => node.AdminStatus()), {
      concurrency: "unbounded"
    })
  }).pipe(Effect.map((answers) => answers.filter((answer) => "memberId" in answer)))
  return EncryptionSurvey.of({ read, statuses })
})

const makeAsk = Effect.gen(function* () {
  const connection = yield* MemberConnection
  const { surveyTimeoutMillis } = yield* NodeConfig
  const silent = unanswered("TimedOut", `no answer within ${surveyTimeoutMillis} ms`)
  return <A>(
    member: MemberId,
    request: (node: Member) => Effect.Effect<A, AccessDenied | RpcClientError>
  ) =>
    connection.ask(member, request).pipe(
      Effect.catch(({ _tag, message }) => Effect.succeed(unanswered(_tag, message))),
      (answer) =>
        RunningClock.timeoutOrElse(answer, {
          duration: surveyTimeoutMillis,
          orElse: () => Effect.succeed(silent)
        })
    )
})

export const layer: Layer.Layer<
  EncryptionSurvey,
  never,
  ClusterAdmin | EncryptionAdmin | MemberConnection | NodeConfig
> = Layer.effect(EncryptionSurvey, make)
