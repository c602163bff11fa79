/** The mark of a member whose state is damaged (SPEC §26). A mark never contains the name of a key. */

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

/** True if the member may keep voting, and serving the rows that it can verify. */
export const allowsServing = (reason: Reason): boolean => !isGraver(reason, "scan")
