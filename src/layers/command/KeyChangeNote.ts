/**
 * The closing note of a command that makes the members replace their node keys (SPEC §9).
 *
 * Proof: `test/layers/command/encryption/ClosingSentences.test.ts`.
 */

/** Names the members, or returns "" if there are none. A silent member may have finished long ago. */
export const textOf = (waitsFor: ReadonlyArray<string> = []): string =>
  waitsFor.length === 0
    ? ""
    : `\n${waitsFor.join(", ")} did not confirm that the change of node keys has ended. A member that runs completes it by itself; no KEK can be removed until every member confirms it`
