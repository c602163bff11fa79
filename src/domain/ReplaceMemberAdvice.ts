/**
 * The steps for replacing a member whose data directory is unusable. Error messages quote these steps.
 *
 * The order of the steps matters. The member's name cannot be reused until the member is removed. The old
 * data directory must be emptied, because its data still lists the node as a member. The node can be added
 * again only after it has asked to join.
 *
 * Proof: `test/layers/command/encryption/Phases.test.ts`, `test/e2e/RemovedMember.test.ts`.
 */

/** The steps for a node that is no longer a member. */
export const steps =
  "stop it, empty its data directory, start it with --join, then add it as a new member with `member add`"

/** The steps for a node that is still a member. */
export const stepsOfMember = `remove it with \`member remove\`, and only if that succeeds, ${steps}`
