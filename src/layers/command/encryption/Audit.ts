/**
 * `sealog encryption audit` checks that everything is encrypted on every member (SPEC §18).
 *
 * The exit code is 0 only if every member has answered and no member has any plaintext. Proof:
 * `test/e2e/Audit.test.ts`, `test/layers/command/encryption/AuditTable.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as MemberAudit from "../../../domain/encryption/audit/MemberAudit.ts"
import type { AuditedMember, ClusterAudit } from "../../../domain/server/api/AuditApi.ts"
import type * as RpcClientSocket from "../../client/RpcClientSocket.ts"
import * as EncryptionAudit from "../../procedures/EncryptionAudit.ts"
import * as Client from "../Client.ts"
import { AnswerIsNo } from "../Failure.ts"
import * as MemberProgress from "../MemberProgress.ts"
import * as Output from "../Output.ts"
import * as Progress from "../Progress.ts"
import * as AuditTable from "./AuditTable.ts"

/** Returns the JSON output for one member, with the time in ISO format. */
const jsonOf = (member: AuditedMember) => {
  const { audit, ...identity } = member
  if (audit === undefined) return { ...identity, isClean: false }
  const { atMillis, clusterId: _, memberId: _id, nodeName: _name, ...findings } = audit
  return {
    ...identity,
    isClean: EncryptionAudit.isCleanMember(member),
    at: new Date(atMillis).toISOString(),
    ...findings,
    left: MemberAudit.leftOf(audit)
  }
}

/** Shows the progress of the members' audits, until the scope closes. */
export const showProgress = (client: RpcClientSocket.Client) =>
  Progress.wait(
    "the members are auditing their data",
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
      ...EncryptionAudit.notesOf(audit)
    },
    text: AuditTable.textOf(audit, isClean)
  }
}

export const command = Client.command(
  "audit",
  "Count the plaintext in the files of every member, and explain each finding",
  Effect.fnUntraced(function* (client) {
    const audit = yield* Effect.scoped(
      Effect.andThen(showProgress(client), client.call("ClusterAudit"))
    )
    yield* Output.answer(answerOf(audit))
    if (!EncryptionAudit.isClean(audit)) return yield* new AnswerIsNo()
  })
)
