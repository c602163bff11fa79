/**
 * `sealog encryption audit`: is everything encrypted, on every member (SPEC §18)?
 *
 * What must never happen: exit code 0 while something is in clear, or while a member has not answered. Proof:
 * `test/e2e/Audit.test.ts`, `test/layers/command/encryption/AuditTable.test.ts`.
 */
import * as Command from "effect/cli/Command"
import * as Data from "effect/Data"
import * as Effect from "effect/Effect"
import type { AuditedMember, ClusterAudit } from "../../../domain/api/AuditApi.ts"
import * as MemberAudit from "../../../domain/audit/MemberAudit.ts"
import type * as RpcClientSocket from "../../client/RpcClientSocket.ts"
import * as RpcConnection from "../../wire/Connection.ts"
import * as Client from "../Client.ts"
import { AnswerIsNo } from "../Failure.ts"
import * as MemberProgress from "../MemberProgress.ts"
import * as Output from "../Output.ts"
import * as Progress from "../Progress.ts"
import * as AuditTable from "./AuditTable.ts"

/** Nobody has looked at anything. */
export class AuditUnavailable extends Data.TaggedError("AuditUnavailable")<{
  readonly endpoint: string
}> {
  override get message() {
    return `the node at ${this.endpoint} runs an earlier release, which has no audit; upgrade it, or ask another member`
  }
}

const isCleanMember = ({ audit }: AuditedMember): boolean =>
  audit !== undefined && MemberAudit.leftOf(audit).length === 0

/** A list without members proves nothing. */
export const isClean = ({ isConfirmed, members }: ClusterAudit): boolean =>
  isConfirmed && members.length > 0 && members.every(isCleanMember)

/** Of a member, with its time as people and programs read it. */
const jsonOf = (member: AuditedMember) => {
  const { audit, ...known } = member
  if (audit === undefined) return { ...known, isClean: false }
  const { atMillis, clusterId: _, memberId: _id, nodeName: _name, ...found } = audit
  return {
    ...known,
    isClean: isCleanMember(member),
    at: new Date(atMillis).toISOString(),
    ...found,
    left: MemberAudit.leftOf(audit)
  }
}

/** Says how far the members are, whatever they are asked for that goes through all that they have. */
export const looking = (client: RpcClientSocket.Client) =>
  Progress.during(
    "the members look at all that they have",
    MemberProgress.look(client, (all) => MemberProgress.passOf(all, "audit"))
  )

/** Asks for an audit. */
export const audited = Effect.fnUntraced(function* (client: RpcClientSocket.Client) {
  const found = yield* client.clusterAudit.pipe(
    Effect.catchTag("RequestDied", (failure) =>
      Effect.fail(RpcConnection.isUnknownRequest(failure) ? new AuditUnavailable(failure) : failure)
    ),
    looking(client)
  )
  const { clusterId, isConfirmed, members } = found
  return {
    found,
    json: {
      clusterId,
      isClean: isClean(found),
      isConfirmed,
      members: members.map(jsonOf),
      ...AuditTable.notes
    },
    text: AuditTable.textOf(found, isClean(found))
  }
})

export const command = Command.make(
  "audit",
  Client.flags,
  Effect.fnUntraced(function* (given) {
    const answer = yield* audited(yield* Client.connect(given))
    yield* Output.answer(answer)
    if (!isClean(answer.found)) return yield* new AnswerIsNo()
  }, Effect.scoped)
).pipe(Command.withDescription("Count what is in clear in the files of every member, and say why"))
