/**
 * The advice of a request that needs an earlier step of the encryption. It names that step, and the whole job
 * only as the alternative. Proof: `test/layers/command/encryption/SingleSteps.test.ts`.
 */

const wholeJob = "or `sealog encryption enable` for the whole encryption; neither can be undone"

export const storageEnvelope: string = `run \`sealog encryption enable-storage-envelope\` for that step, ${wholeJob}`

export const cutover: string = `run \`sealog encryption enable-raft-envelope\` for that step, ${wholeJob}`
