/**
 * The steps for replacing a member whose data directory is unusable. Error messages quote these steps.
 *
 * The order of the steps matters. `member replace` refuses a member that runs. The old data directory must be
 * emptied, because its data still lists the node as a member, but only once the cluster no longer needs its
 * vote. Between machines, a node can join only with an invitation.
 *
 * Proof: `test/layers/command/encryption/Phases.test.ts`, `test/e2e/RemovedMember.test.ts`.
 */

const join = "empty its data directory, and start it with the printed --join flag"

/** The steps for a node that is no longer a member. */
export const steps = `stop it, run \`sealog member invite\` at a member, ${join}`

/** The steps for a member that still votes. In a cluster of two, stopping it first would lose the quorum. */
export const stepsOfRunning = `remove it with \`sealog member remove NAME\`, and only if that succeeds, ${steps}`

/** The steps for a member that no longer takes part. */
export const stepsOfMember = `stop it, and run \`sealog member replace NAME\` at another member. Only if that succeeds, ${join}`
