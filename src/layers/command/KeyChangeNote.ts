/** The closing note of a command that makes the members replace their node keys (SPEC §9). */

/** Names the members that have not completed the change. Returns "" if there are none. */
export const textOf = (waitsFor: ReadonlyArray<string> = []): string =>
  waitsFor.length === 0
    ? ""
    : `\nthe change of node keys has not ended on ${waitsFor.join(", ")}. It continues by itself on each member that runs; no KEK can be removed until it has ended`
