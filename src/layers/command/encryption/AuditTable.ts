/**
 * Formats an audit as a table with one column for each member (SPEC §18).
 *
 * A finding is anything that keeps the audit from being clean, such as a plaintext value. The reasons for the
 * findings follow the table. The output never omits a finding.
 * Proof: `test/layers/command/encryption/AuditTable.test.ts`.
 */

import type * as FileHistory from "../../../domain/encryption/audit/FileHistory.ts"
import type * as MemberAudit from "../../../domain/encryption/audit/MemberAudit.ts"
import type { SealCount } from "../../../domain/encryption/audit/SealCount.ts"
import type { ClusterAudit } from "../../../domain/server/api/AuditApi.ts"
import * as EncryptionAudit from "../../procedures/EncryptionAudit.ts"
import * as Output from "../Output.ts"

type Audit = MemberAudit.MemberAudit
type Row = readonly [name: string, cell: (audit: Audit) => string | number]

const plaintextCell = ({ clearCount, unreadableCount }: SealCount) =>
  unreadableCount === 0 ? clearCount : `${clearCount}, ${unreadableCount} damaged`

const proofCell = (reason: FileHistory.Reason | undefined) =>
  reason === undefined ? "clean" : "not proven"

const rows: ReadonlyArray<Row> = [
  ["audited at index", ({ appliedIndex }) => appliedIndex],
  ["plaintext log entries", ({ entries }) => plaintextCell(entries)],
  ["plaintext values", ({ values }) => plaintextCell(values)],
  ["plaintext results of writes", ({ results }) => plaintextCell(results)],
  ["plaintext names", ({ names }) => (names === undefined ? "not counted" : plaintextCell(names))],
  ["free pages of the log file", ({ logMayKeep }) => proofCell(logMayKeep)],
  ["free pages of the state file", ({ stateMayKeep }) => proofCell(stateMayKeep)],
  ["leftover or unknown files", ({ remains }) => remains.length]
]

const kinds = [
  ["entries", "log entries"],
  ["values", "values"],
  ["results", "results of writes"],
  ["names", "names"]
] as const

/**
 * Returns table rows such as "values under key 7". Each row counts the items of one kind that are sealed with
 * one data key. These numbers show operators whether a data key can be retired.
 */
const keyRows = (audits: ReadonlyArray<Audit>): ReadonlyArray<Row> =>
  kinds.flatMap(([kind, name]) =>
    [...new Set(audits.flatMap((audit) => audit[kind]?.sealed.map(({ keyId }) => keyId) ?? []))]
      .toSorted((a, b) => a - b)
      .map(
        (keyId): Row => [
          `${name} under key ${keyId}`,
          (audit) => audit[kind]?.sealed.find((sealed) => sealed.keyId === keyId)?.count ?? 0
        ]
      )
  )

export const textOf = (clusterAudit: ClusterAudit, isClean: boolean): string => {
  const { members } = clusterAudit
  const { reasonsOf } = EncryptionAudit
  const notes = EncryptionAudit.notesOf(clusterAudit)
  const audits = members.flatMap(({ audit }) => (audit === undefined ? [] : [audit]))
  const table = Output.columns([
    ["", ...members.map(({ nodeName }) => nodeName)],
    ...[...rows, ...keyRows(audits)].map(([name, cell]) => [
      name,
      ...members.map(({ audit }) => (audit === undefined ? "no answer" : cell(audit)))
    ])
  ])
  const copies =
    EncryptionAudit.outOfReachOf(clusterAudit).outOfReach === undefined
      ? ""
      : "; PostgreSQL's own copies and the caches of stopped instances can still hold some: see docs/operate/postgresql.md"
  const verdict = isClean
    ? `no plaintext is left on any member${copies}`
    : "not everything is proven to be encrypted"
  return [
    table,
    ...[reasonsOf(clusterAudit).join("\n")].filter((text) => text !== ""),
    `never encrypted: ${notes.clearByDesign}\nnot covered by the audit: ${notes.outOfReach}`,
    verdict
  ].join("\n\n")
}
