/**
 * `sealog encryption audit`: is everything encrypted, on every member (SPEC §18)?
 *
 * What must never happen: exit code 0 while something is in clear, or while a member has not answered. Proof:
 * `test/e2e/Audit.test.ts`, `test/layers/command/encryption/AuditTable.test.ts`.
 */
import * as Command from "effect/cli/Command"
import * as Effect from "effect/Effect"
import type { AuditedMember, ClusterAudit } from "../../../domain/api/AuditApi.ts"
import * as MemberAudit from "../../../domain/audit/MemberAudit.ts"
import type * as RpcClientSocket from "../../client/RpcClientSocket.ts"
import * as EncryptionAudit from "../../operations/EncryptionAudit.ts"
import * as Client from "../Client.ts"
import { AnswerIsNo } from "../Failure.ts"
import * as MemberProgress from "../MemberProgress.ts"
import * as Output from "../Output.ts"
import * as Progress from "../Progress.ts"
import * as AuditTable from "./AuditTable.ts"

/** Of a member, with its time as people and programs read it. */
const jsonOf = (member: AuditedMember) => {
  const { audit, ...known } = member
  if (audit === undefined) return { ...known, isClean: false }
  const { atMillis, clusterId: _, memberId: _id, nodeName: _name, ...found } = audit
  return {
    ...known,
    isClean: EncryptionAudit.isCleanMember(member),
    at: new Date(atMillis).toISOString(),
    ...found,
    left: MemberAudit.leftOf(audit)
  }
}

/** Shows how far the members are in reading all their data, until the scope closes. */
export const showProgress = (client: RpcClientSocket.Client) =>
  Progress.wait(
    "the members look at all that they have",
    MemberProgress.look(client, (all) => MemberProgress.passOf(all, "audit"))
  )

export const answerOf = (audit: ClusterAudit) => {
  const { clusterId, isConfirmed, members } = audit
  const isClean = EncryptionAudit.isClean(audit)
  return {
    json: {
      clusterId,
      isClean,
      isConfirmed,
      members: members.map(jsonOf),
      ...EncryptionAudit.notes
    },
    text: AuditTable.textOf(audit, isClean)
  }
}

export const command = Command.make(
  "audit",
  Client.flags,
  Effect.fnUntraced(function* (given) {
    const client = yield* Client.connect(given)
    const audit = yield* Effect.scoped(
      Effect.andThen(showProgress(client), EncryptionAudit.run(client))
    )
    yield* Output.answer(answerOf(audit))
    if (!EncryptionAudit.isClean(audit)) return yield* new AnswerIsNo()
  }, Effect.scoped)
).pipe(Command.withDescription("Count what is in clear in the files of every member, and say why"))
