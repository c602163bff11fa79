/** A question about the state of a cutover that only tests ask. */
import type { CutoverState } from "../../src/domain/encryption/cutover/CutoverMachine.ts"

/** Returns whether the marker might be in the log. If so, the barrier stays closed (see invariant 1). */
export const mayBeInLog = (state: CutoverState): boolean =>
  state._tag === "Appending" || state._tag === "Appended"
