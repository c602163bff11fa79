/**
 * Explains what the members still hold in plaintext, according to their audit (SPEC §18).
 *
 * An audit is clean only if every member has answered and none holds plaintext. Otherwise, `reasonsOf`
 * explains each problem.
 * Proof: `EncryptionAudit.test.ts`, `test/layers/command/encryption/AuditTable.test.ts`,
 * `test/e2e/Audit.test.ts`.
 */

import type * as FileHistory from "../../domain/encryption/audit/FileHistory.ts"
import * as MemberAudit from "../../domain/encryption/audit/MemberAudit.ts"
import * as PrintableText from "../../domain/PrintableText.ts"
import type { AuditedMember, ClusterAudit } from "../../domain/server/api/AuditApi.ts"

export const isCleanMember = ({ audit }: AuditedMember): boolean =>
  audit !== undefined && MemberAudit.leftOf(audit).length === 0

/** Whether the audit has seen plaintext on the member. Its other findings only leave plaintext possible. */
export const hasPlaintext = ({ audit }: AuditedMember): boolean =>
  audit !== undefined &&
  MemberAudit.leftOf(audit).some((finding) => {
    if (finding.what === "nodeKey") return audit.nodeKey?.isUnreadable !== true
    if (finding.what === "snapshot") return finding.kind === "plaintext"
    return ["entries", "values", "results", "names"].includes(finding.what)
  })

/** Whether the audit proves that no member holds plaintext. An audit that lists no members proves nothing. */
export const isClean = ({ isConfirmed, members }: ClusterAudit): boolean =>
  isConfirmed && members.length > 0 && members.every(isCleanMember)

/** Returns the reasons why an audit is not clean, one sentence each. */
export const reasonsOf = ({ isConfirmed, members }: ClusterAudit): ReadonlyArray<string> => {
  const unconfirmed = isConfirmed
    ? []
    : [
        "no leader has confirmed that the list of members is complete; run the audit again once the cluster has a leader"
      ]
  return [...memberReasonsOf(members), ...unconfirmed]
}

const whyFile: Record<FileHistory.Reason, string> = {
  notEncrypted: "new data is still written to it in plaintext",
  holdsClear: "it still holds data that is not sealed",
  notWrittenAnew:
    "it has never been scrubbed, and the audit cannot check the file's unused space; run `encryption scrub`",
  lastClearUnknown:
    "it may have been scrubbed too early, because no rewrite has finished yet; run `encryption rewrite`",
  writtenAnewTooEarly: "it was scrubbed too early, before all plaintext had been removed"
}

const whyRemain: Record<MemberAudit.Remain["kind"], string> = {
  otherState:
    "is an unused copy of the state: an old copy, or a new copy that is not installed yet",
  unfinished: "was left unfinished when the node stopped",
  unknown: "does not belong to the node; move it out of the data directory"
}

const finishAdvice = "run `encryption enable`, or `NodeProcedures.encryptEverything` in a program"

/** Returns a sentence for the operator that explains one problem found by the audit. */
const whyOf = (finding: MemberAudit.Left, audit: MemberAudit.MemberAudit): string => {
  switch (finding.what) {
    case "entries":
      return audit.cutoverIndex === 0
        ? "log entries are plaintext, because `encryption enable` has not been run to its end"
        : `log entries up to the cutover at index ${audit.cutoverIndex} stay plaintext until the log is compacted`
    case "values":
    case "results":
      return audit.storageEnvelopeIndex === 0
        ? "values are plaintext, and so are the write results kept for retries, because `encryption enable` has not been run"
        : `values and write results stored up to index ${audit.storageEnvelopeIndex} are still plaintext; run \`encryption rewrite\` to seal them`
    case "names":
      return audit.storageEnvelopeIndex === 0
        ? "the names of keys are plaintext, because `encryption enable` has not been run"
        : "the names of keys are still plaintext; run `encryption enable` to seal them"
    case "level":
      return `the member has not reached a level that encrypts the names of keys; ${finishAdvice}`
    case "nodeKey":
      if (audit.nodeKey?.isUnreadable === true) {
        return "NODE-KEY is missing or cannot be read, so it cannot be checked; the member needs this file to restart"
      }
      return audit.storageEnvelopeIndex === 0 || audit.nodeKey?.isSealable === false
        ? "the private key in NODE-KEY is plaintext, because `encryption enable` has not been run to its end"
        : "the private key in NODE-KEY is still plaintext; check the member's log, and that the member can replace this file"
    case "unreadable":
      return "some data cannot be checked, because it is damaged or needs a key that the cluster does not have"
    case "snapshot":
      return finding.kind === "plaintext"
        ? `the snapshot in the database is not encrypted; ${finishAdvice}`
        : `the snapshot in the database is older than the encryption of values and names; ${finishAdvice}`
    case "pieces":
      return `the database has ${finding.count} leftover pieces of snapshots; ${finishAdvice}`
    case "move":
      return finding.kind === "unfinished"
        ? "the database has the rows of an unfinished move, which may be plaintext; finish the move with `LogMove.move`, then run `NodeProcedures.encryptEverything` again"
        : "a move of the log has begun and may have copied plaintext, but the database does not answer; run the audit again once it answers"
    case "logFile":
      return `the log file might hold old plaintext: ${whyFile[finding.reason]}`
    case "stateFile":
      return `the state file might hold old plaintext: ${whyFile[finding.reason]}`
    default:
      return `${PrintableText.quotedIfNeeded(finding.path)} ${whyRemain[finding.what]}`
  }
}

/** Returns each reason once, prefixed with the members that it applies to. */
const memberReasonsOf = (members: ReadonlyArray<AuditedMember>): ReadonlyArray<string> => {
  const names = new Map<string, Set<string>>()
  for (const { audit, nodeName, unanswered } of members) {
    const sentences =
      audit === undefined
        ? [
            `not audited, because the member did not answer: ${unanswered?.message ?? "no reason given"}`
          ]
        : MemberAudit.leftOf(audit).map((finding) => whyOf(finding, audit))
    for (const sentence of sentences) {
      names.set(sentence, (names.get(sentence) ?? new Set()).add(nodeName))
    }
  }
  return [...names].map(([sentence, of]) => `${[...of].join(", ")}: ${sentence}`)
}

/** For a log that is in a database or has begun to move there, lists the copies that no audit can see. */
export const outOfReachOf = ({
  members
}: ClusterAudit): { readonly outOfReach?: ReadonlyArray<string> } =>
  members.some(({ audit }) => audit?.database !== undefined || audit?.begunMove !== undefined)
    ? { outOfReach: databaseCopies }
    : {}

export const databaseCopies: ReadonlyArray<string> = [
  "dead rows and statistics in the database's files",
  "the database's write-ahead log and its archives",
  "the database server's own log",
  "the database's standbys",
  "backups and dumps of the database",
  "the directories (caches) of stopped processes that held the log earlier"
]

const alwaysClear =
  "the number of keys, the length of each name and value, revisions, and the names and addresses of nodes and clients"

/** Lists the data that is never encrypted, and the places that an audit cannot check. */
export const notesOf = (audit: ClusterAudit) => ({
  clearByDesign: alwaysClear,
  outOfReach: [
    ...(outOfReachOf(audit).outOfReach ?? []),
    "backups, snapshots, exports, copies of a data directory, directories of removed members, access logs, and old blocks that a file system or an SSD retains"
  ].join(", ")
})
