/** The version of this software. It equals that in `package.json`. Proof: `test/domain/Version.test.ts`. */
export const version = "1.0.0"
