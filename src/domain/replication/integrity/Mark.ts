/**
 * The mark of a member whose state is damaged (SPEC §26). A mark never contains the name of a key.
 *
 * Proof: `test/layers/replication/engine/StateRebuild.test.ts`, `test/domain/Explanation.test.ts`.
 */
import * as CacheAdvice from "../../CacheAdvice.ts"
import * as RescueAdvice from "../../RescueAdvice.ts"

/**
 * How the damage was found, from the mildest finding to the gravest. A graver reason replaces a milder one.
 *
 * - `differs`: the members' rows differ, and no majority says which member is right.
 * - `read`: a read or a copy met a damaged row, and no scan has confirmed that yet.
 * - `scan`: a scan found a damaged row.
 * - `outvoted`: a majority of the voters has other rows.
 * - `apply`: an entry could not be applied, because it needs a damaged row.
 * - `unreadable`: the state file cannot be opened or walked.
 */
export const reasons = ["differs", "read", "scan", "outvoted", "apply", "unreadable"] as const
export type Reason = (typeof reasons)[number]

export const isGraver = (reason: Reason, other: Reason | undefined): boolean =>
  other === undefined || reasons.indexOf(reason) > reasons.indexOf(other)

/** True if this member is known to be the damaged one. It then gives its state to no other member. */
export const isConvicted = (reason: Reason | undefined): boolean =>
  reason !== undefined && reason !== "differs"

/** What to do with a last copy that cannot be repaired in place. */
export const recoverAdvice = `Check first: ${RescueAdvice.withoutKek}, adding --skip-damaged. Otherwise stop the node, run \`sealog recover --data-dir DIRECTORY --into NEW --skip-damaged\`, and start the node on NEW`

/** What a node that is not the last copy says when it halts at damage. */
export const rebuildAdvice =
  "the node rebuilds its state when it opens again. If it does not, see docs/operate/damage.md"

const rebuilds =
  "`sealog check` names the keys. The member rebuilds its state if a healthy member can provide it, at most once a day; --rebuild-state lifts that limit"

const findings: Readonly<Record<Reason, string>> = {
  differs: "its rows differ from another member's, and no majority says which are right",
  read: "a read met a damaged row",
  scan: "its state has damaged rows",
  outvoted: "its rows differ from those of a majority",
  apply: "an entry needs a damaged row",
  unreadable: "its state file cannot be read"
}

/** What `sealog status` and the web page say about a marked node. */
export function detailOf(reason: Reason, { isCache }: { readonly isCache: boolean }): string {
  if (reason === "differs")
    return `${findings.differs}. Run \`sealog check\`, and restart the wrong member with --rebuild-state`
  return `${findings[reason]}; ${isCache ? CacheAdvice.restart : rebuilds}`
}
