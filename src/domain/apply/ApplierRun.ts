/** What became of a run of entries that were to be applied in one commit. Proof: `Applier.test.ts`. */
import type * as Sidecar from "../encryption/SidecarState.ts"
import type { AppliedOutcome } from "../engine/Outcome.ts"
import type { ApplyFailure } from "./Errors.ts"

/** What became of the first entries of a run. */
export interface Run {
  /** One for each entry applied, from the first on. */
  readonly outcomes: ReadonlyArray<AppliedOutcome>
  /** The next entry brings these keys: unwrap them, then go on with it. */
  readonly missingKeys: ReadonlyArray<Sidecar.WrappedKey>
  /** The next entry needs a log of this format: raise it, then go on with it. */
  readonly missingFormat: number | undefined
  /** The next entry cannot be applied; nothing after it ever is. */
  readonly failure: ApplyFailure | undefined
}

export const nothing = { missingKeys: [], missingFormat: undefined, failure: undefined }

/** One attempt at a run. */
export interface Committed {
  readonly _tag: "Committed"
  readonly outcomes: ReadonlyArray<AppliedOutcome>
}

/** Nothing was committed: the entry at `offset` is in the way. */
export interface Stopped extends Omit<Run, "outcomes"> {
  readonly _tag: "Stopped"
  readonly offset: number
}
