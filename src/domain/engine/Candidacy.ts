/**
 * The reasons why a node does not campaign (SPEC §6). A node that cannot register as a writer must not lead.
 * Proof: `test/layers/engine/RaftEngine.test.ts`, `RenouncedCandidacy.test.ts`.
 */
import * as Schema from "effect/Schema"

/**
 * - `LocalEpochExhausted`: the directory has no epoch left for the active raft DEK. Rotate the DEK to fix it.
 * - `LocalEpochRollback`: another run of the node used this epoch, so the disk is an old copy or a clone.
 * - `WriterIdsExhausted`: the cluster has assigned all writer ids.
 */
export const RenouncedReason = Schema.Literals([
  "LocalEpochExhausted",
  "LocalEpochRollback",
  "WriterIdsExhausted"
])
export type RenouncedReason = typeof RenouncedReason.Type
