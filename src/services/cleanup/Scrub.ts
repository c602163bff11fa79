/**
 * Writes the two files of this node anew, so that they hold nothing that is gone (SPEC §8, §18).
 *
 * LMDB keeps old bytes in the pages that it has freed: of entries from before the cutover, and of values that
 * were sealed since. The node serves meanwhile. Proof: `test/layers/cleanup/Scrub.test.ts`,
 * `test/e2e/Scrub.test.ts`.
 */
import * as Context from "effect/Context"
import type * as Effect from "effect/Effect"
import type { NodeStopped } from "../../domain/engine/Errors.ts"
import type { LogIndex } from "../../domain/Ids.ts"
import type { ScrubNotDone, ScrubSpaceLow, ScrubTooEarly } from "../../domain/scrub/Errors.ts"
import type { Readiness } from "../../domain/scrub/ScrubPlan.ts"

/** As the files say it of themselves. */
export interface Scrubbed {
  /** They were, and nothing was done. */
  readonly wasClean: boolean
  /** The first entry that the file of the log has held. */
  readonly logIndex: LogIndex
  /** The applied index that the file of the state was begun with. */
  readonly stateIndex: LogIndex
}

export type ScrubFailure = NodeStopped | ScrubNotDone | ScrubSpaceLow | ScrubTooEarly

export class Scrub extends Context.Service<
  Scrub,
  {
    readonly readiness: () => Readiness
    /**
     * Forgets the log up to the cutover, which every member must have, then writes the state and the log
     * anew. A leader hands over first. Unless `again`, only what is not clean. May be interrupted, and asked
     * for anew.
     */
    readonly run: (options: { readonly again: boolean }) => Effect.Effect<Scrubbed, ScrubFailure>
  }
>()("sealog/Scrub") {}
