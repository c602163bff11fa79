/**
 * The steps that bring back a member whose data directory is no longer usable.
 *
 * The order matters. The old name is unavailable until the member is removed. The old directory must be
 * emptied because it still records the membership. A node can be added only after it has asked to join.
 *
 * Proof: `test/e2e/RemovedMember.test.ts`.
 */

/** The steps for a node that is no longer a member. */
export const steps =
  "stop it, empty its data directory, start it with --join, then `member add` it: it rejoins as a new member"

/** The steps for a node that is still a member. */
export const stepsOfMember = `\`member remove\` it, ${steps}`
