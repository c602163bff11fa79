/**
 * The version of this software, equal to `version` in `package.json`. Proof: `test/domain/Version.test.ts`.
 */
export const version = "3.0.0"
