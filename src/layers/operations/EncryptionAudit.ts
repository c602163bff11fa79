/**
 * Asks every member what it still holds in plaintext, and explains the answer (SPEC §18).
 *
 * An audit is clean only if every member has answered and none holds plaintext. Every finding has a reason.
 * Proof: `test/layers/command/encryption/AuditTable.test.ts`, `test/e2e/Audit.test.ts`.
 */
import * as Data from "effect/Data"
import * as Effect from "effect/Effect"
import type { AuditedMember, ClusterAudit } from "../../domain/api/AuditApi.ts"
import type * as FileHistory from "../../domain/audit/FileHistory.ts"
import * as MemberAudit from "../../domain/audit/MemberAudit.ts"
import * as PrintableText from "../../domain/PrintableText.ts"
import * as RpcConnection from "../wire/Connection.ts"
import type { Client } from "./ProcedureClient.ts"

/** No member was audited. */
export class AuditUnavailable extends Data.TaggedError("AuditUnavailable")<{
  readonly endpoint: string
}> {
  override get message() {
    return `the node at ${this.endpoint} runs an earlier release, which has no audit; upgrade it, or ask another member`
  }
}

export const isCleanMember = ({ audit }: AuditedMember): boolean =>
  audit !== undefined && MemberAudit.leftOf(audit).length === 0

/** An audit without members proves nothing, so it is not clean. */
export const isClean = ({ isConfirmed, members }: ClusterAudit): boolean =>
  isConfirmed && members.length > 0 && members.every(isCleanMember)

export const run = (client: Client) =>
  Effect.catchTag(client.clusterAudit, "RequestDied", (failure) =>
    Effect.fail(RpcConnection.isUnknownRequest(failure) ? new AuditUnavailable(failure) : failure)
  )

/** Returns the reasons why an audit is not clean, one sentence each. */
export const reasonsOf = ({ isConfirmed, members }: ClusterAudit): ReadonlyArray<string> => {
  const unconfirmed = isConfirmed
    ? []
    : ["no leader has confirmed that these are all members: ask again once there is one"]
  return [...memberReasonsOf(members), ...unconfirmed]
}

const whyFile: Record<FileHistory.Reason, string> = {
  notEncrypted: "what is written into it now is in clear",
  holdsClear: "it holds something that is not sealed",
  notWrittenAnew:
    "it was never written anew, and a free page does not tell whether its old bytes are sealed; so too if the cluster was encrypted before anything was written",
  lastClearUnknown: "nobody has recorded when the last value in clear was gone",
  writtenAnewTooEarly: "it was written anew while something was in clear still"
}

const whyRemain: Record<MemberAudit.Remain["kind"], string> = {
  otherState: "is a state that does not count: an old one, or one that is being received",
  unfinished: "was being made when the node was stopped",
  unknown: "is no file of the node"
}

/** Explains one finding in one sentence. */
const whyOf = (left: MemberAudit.Left, audit: MemberAudit.MemberAudit): string => {
  switch (left.what) {
    case "entries":
      return audit.cutoverIndex === 0
        ? "log entries are in clear: enable-raft-envelope has not been run"
        : `log entries up to the cutover at index ${audit.cutoverIndex} are in clear until the log forgets them`
    case "values":
    case "results":
      return audit.storageEnvelopeIndex === 0
        ? "values and recorded results are in clear: enable-storage-envelope has not been run"
        : `what was written up to index ${audit.storageEnvelopeIndex} is in clear until it is written again; a recorded result until its session ends or has forgotten it`
    case "unreadable":
      return "something is damaged, or under a key that the cluster does not have: nobody can say whether it is sealed"
    case "logFile":
      return `the log's file may keep old bytes: ${whyFile[left.reason]}`
    case "stateFile":
      return `the state's file may keep old bytes: ${whyFile[left.reason]}`
    default:
      return `${PrintableText.quotedIfNeeded(left.path)} ${whyRemain[left.what]}`
  }
}

/** Returns each reason once, prefixed with the members that it applies to. */
const memberReasonsOf = (members: ReadonlyArray<AuditedMember>): ReadonlyArray<string> => {
  const names = new Map<string, Set<string>>()
  for (const { audit, nodeName, unanswered } of members) {
    const sentences =
      audit === undefined
        ? [`not proven, it did not answer: ${unanswered?.message ?? "no reason given"}`]
        : MemberAudit.leftOf(audit).map((left) => whyOf(left, audit))
    for (const sentence of sentences) {
      names.set(sentence, (names.get(sentence) ?? new Set()).add(nodeName))
    }
  }
  return [...names].map(([sentence, of]) => `${[...of].join(", ")}: ${sentence}`)
}

/** What an audit accepts in plaintext, and what it cannot see. */
export const notes = {
  clearByDesign:
    "names of keys, lengths and revisions, and names and addresses of nodes and clients",
  outOfReach:
    "backups, snapshots and exports, copies of a directory, directories of members that were removed, and blocks that a file system or an SSD has put aside"
}
