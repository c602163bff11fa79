/**
 * An audit of encryption as people read it: one row for each thing, one column for each member, then why
 * something is left (SPEC §18).
 *
 * What must never happen: something left that no line tells. Proof: `test/layers/command/encryption/AuditTable.test.ts`.
 */
import type { AuditedMember, ClusterAudit } from "../../../domain/api/AuditApi.ts"
import type * as FileHistory from "../../../domain/audit/FileHistory.ts"
import * as MemberAudit from "../../../domain/audit/MemberAudit.ts"
import type { SealCount } from "../../../domain/audit/SealCount.ts"
import * as Output from "../Output.ts"

type Audit = MemberAudit.MemberAudit
type Row = readonly [name: string, cell: (audit: Audit) => string | number]

const inClear = ({ clearCount, unreadableCount }: SealCount) =>
  unreadableCount === 0 ? clearCount : `${clearCount}, ${unreadableCount} damaged`

const proven = (reason: FileHistory.Reason | undefined) =>
  reason === undefined ? "clean" : "not proven"

const rows: ReadonlyArray<Row> = [
  ["looked at, as of index", ({ appliedIndex }) => appliedIndex],
  ["log entries in clear", ({ entries }) => inClear(entries)],
  ["values in clear", ({ values }) => inClear(values)],
  ["recorded results in clear", ({ results }) => inClear(results)],
  ["old bytes in the log's file", ({ logMayKeep }) => proven(logMayKeep)],
  ["old bytes in the state's file", ({ stateMayKeep }) => proven(stateMayKeep)],
  ["other files beside them", ({ remains }) => remains.length]
]

const kinds = [
  ["entries", "log entries"],
  ["values", "values"],
  ["results", "recorded results"]
] as const

/** What needs a key that is to be retired: one row for each kind and key. */
const keyRows = (audits: ReadonlyArray<Audit>): ReadonlyArray<Row> =>
  kinds.flatMap(([kind, name]) =>
    [...new Set(audits.flatMap((audit) => audit[kind].sealed.map(({ keyId }) => keyId)))]
      .toSorted((a, b) => a - b)
      .map(
        (keyId): Row => [
          `${name} under key ${keyId}`,
          (audit) => audit[kind].sealed.find((sealed) => sealed.keyId === keyId)?.count ?? 0
        ]
      )
  )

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

/** One sentence for each thing that is left. */
const whyOf = (left: MemberAudit.Left, audit: Audit): string => {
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
      return `${Output.printable(Buffer.from(left.path))} ${whyRemain[left.what]}`
  }
}

/** Each sentence once, with the members that it is about. */
const reasonsOf = (members: ReadonlyArray<AuditedMember>): ReadonlyArray<string> => {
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

/** What no audit looks at, or finds fault with. */
export const notes = {
  clearByDesign:
    "names of keys, lengths and revisions, and names and addresses of nodes and clients",
  outOfReach:
    "backups, snapshots and exports, copies of a directory, directories of members that were removed, and blocks that a file system or an SSD has put aside"
}

export const textOf = ({ isConfirmed, members }: ClusterAudit, isClean: boolean): string => {
  const audits = members.flatMap(({ audit }) => (audit === undefined ? [] : [audit]))
  const table = Output.columns([
    ["", ...members.map(({ nodeName }) => nodeName)],
    ...[...rows, ...keyRows(audits)].map(([name, cell]) => [
      name,
      ...members.map(({ audit }) => (audit === undefined ? "no answer" : cell(audit)))
    ])
  ])
  const unconfirmed = isConfirmed
    ? []
    : ["no leader has confirmed that these are all members: ask again once there is one"]
  const verdict = isClean
    ? "nothing is left in clear on any member"
    : "not everything is proven to be encrypted"
  return [
    table,
    ...[[...reasonsOf(members), ...unconfirmed].join("\n")].filter((text) => text !== ""),
    `in clear by design: ${notes.clearByDesign}\nout of reach: ${notes.outOfReach}`,
    verdict
  ].join("\n\n")
}
