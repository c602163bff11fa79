/**
 * The closing check of a purge: finds the places that may still hold deleted data (SPEC §27).
 * Proof: `PurgeCheck.test.ts`.
 */

import * as PrintableText from "../../domain/PrintableText.ts"
import type { AuditedMember, ClusterAudit } from "../../domain/server/api/AuditApi.ts"
import type { Purge } from "../../domain/storage/PurgeRecord.ts"

type Bounds = Pick<Purge, "endedIndex" | "revision">

/** Returns one sentence for each problem. The purge is complete only if there is none. */
export const problemsOf = (
  { isConfirmed, members }: ClusterAudit,
  purge: Bounds
): ReadonlyArray<string> => [
  ...(isConfirmed && members.length > 0 ? [] : ["no leader has confirmed the list of members"]),
  ...members.flatMap((member) =>
    ofMember(member, purge).map((text) => `${member.nodeName} ${text}`)
  )
]

function ofMember(
  { audit }: AuditedMember,
  { endedIndex, revision }: Bounds
): ReadonlyArray<string> {
  if (audit === undefined) return ["does not answer, so start it or remove it"]
  if (audit.oldest === undefined) return ["has not applied the purge yet"]
  const { historyRevision = revision + 1, logIndex, stateIndex } = audit.oldest
  return [
    ...(logIndex > endedIndex ? [] : ["still has its old log file"]),
    ...(stateIndex >= endedIndex ? [] : ["still has its old state file"]),
    ...(historyRevision > revision
      ? []
      : [`still has revision ${historyRevision} in its watch history`]),
    ...audit.remains.map(({ kind, path }) => {
      const advice = kind === "unknown" ? ", so delete that or move it elsewhere" : ""
      return `has ${PrintableText.quotedIfNeeded(path)} in its data directory${advice}`
    })
  ]
}
