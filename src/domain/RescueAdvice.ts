/**
 * This advice precedes any advice to stop the last running node, as `sealog recover` requires. Without
 * the KEK, that node's memory holds the only usable data keys. Proof: `test/e2e/LostKek.test.ts`.
 */

/** Follows every advice to export. */
export const plaintextNote = "(the file is plaintext)"

export const steps = `stop nothing, and run \`sealog kv export --stale --out FILE\` ${plaintextNote}`

export const withoutKek = `if the store is encrypted and its KEK is lost, ${steps}`
