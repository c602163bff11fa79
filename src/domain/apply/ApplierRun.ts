/** The result of applying a run of entries in one commit. Proof: `Applier.test.ts`. */
import type * as Sidecar from "../encryption/SidecarState.ts"
import type { AppliedOutcome } from "../engine/Outcome.ts"
import type { ApplyFailure } from "./Errors.ts"

/** The outcomes of the applied entries, and the reason why the next entry was not applied. */
export interface Run {
  /** One outcome per applied entry, in order. */
  readonly outcomes: ReadonlyArray<AppliedOutcome>
  /** The next entry introduces these keys. Unwrap them, then apply the entry again. */
  readonly missingKeys: ReadonlyArray<Sidecar.WrappedKey>
  /** The next entry needs this log format. Raise the format, then apply the entry again. */
  readonly missingFormat: number | undefined
  /** The next entry cannot be applied, so no later entry is applied either. */
  readonly failure: ApplyFailure | undefined
}

export const nothing = { missingKeys: [], missingFormat: undefined, failure: undefined }

/** The result of an attempt that committed its entries. */
export interface Committed {
  readonly _tag: "Committed"
  readonly outcomes: ReadonlyArray<AppliedOutcome>
}

/** An attempt that committed nothing, because it stopped at the entry at `offset`. */
export interface Stopped extends Omit<Run, "outcomes"> {
  readonly _tag: "Stopped"
  readonly offset: number
}
