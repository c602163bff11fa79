/**
 * Are new proposals sealed? The in-process switch of the write path (SPEC §13).
 *
 * Set at start-up, by the applied marker, and by an installed snapshot, and never reset.
 *
 * **What a replacement keeps**
 * 1. `isSet` answers false until the first `set`, and true from then on, in the same turn.
 * 2. Both are synchronous and throw nothing.
 *
 * While the flag says another thing than the log, the log refuses every write: the append guard decides by
 * the marker alone. So a wrong flag stops writes, and lets no plaintext in above the marker.
 * Proof: `test/layers/node/NodeParts.test.ts`.
 */
import * as Context from "effect/Context"

/** What set the flag. */
export type WrapFlagCause = "startUp" | "markerApplied" | "snapshotInstalled" | "cutoverProgram"

export class WrapFlag extends Context.Service<
  WrapFlag,
  {
    readonly isSet: () => boolean
    /** Idempotent; the first cause is kept for `status`. */
    readonly set: (cause: WrapFlagCause) => void
  }
>()("sealog/WrapFlag") {}
