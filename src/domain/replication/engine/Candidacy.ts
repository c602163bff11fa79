/**
 * The reasons why a node does not try to become the leader (SPEC §6).
 *
 * A leader must *register* before it encrypts log entries: it writes its restart counter to the log, and
 * receives a writer id. Without a registration, a leader could not append any write to an encrypted log. So a
 * node that cannot register must not lead.
 * Proof: `test/layers/replication/engine/RaftEngine.test.ts`, `RenouncedCandidacy.test.ts`.
 */

import * as Schema from "effect/Schema"
import * as RescueAdvice from "../../RescueAdvice.ts"

/**
 * Why a node cannot register, and therefore must not lead:
 * - `LocalEpochExhausted`: the restart counter (epoch) for the active raft DEK is at its maximum.
 * - `LocalEpochRollback`: another run of the node used this epoch, so the disk is an old copy or a clone.
 * - `WriterIdsExhausted`: the cluster has assigned all writer ids.
 */
export const RenouncedReason = Schema.Literals([
  "LocalEpochExhausted",
  "LocalEpochRollback",
  "WriterIdsExhausted"
])
export type RenouncedReason = typeof RenouncedReason.Type

interface Member {
  readonly id: number
  readonly role: string
}

/** What an operator should do about the reason. `sealog status` and the web page show this advice. */
export function remedyOf(
  reason: RenouncedReason,
  { memberId, members }: { readonly memberId: number; readonly members: ReadonlyArray<Member> }
): string {
  // Only a leader can rotate the key, so a rotation needs another voter.
  const hasOtherVoter = members.some((other) => other.role === "voter" && other.id !== memberId)
  return reason === "LocalEpochExhausted" && !hasOtherVoter
    ? `${RescueAdvice.withoutKek}. Otherwise stop the node, and create a new cluster from its directory with \`sealog recover\``
    : remedies[reason]
}

const remedies: Readonly<Record<RenouncedReason, string>> = {
  LocalEpochExhausted: "rotate the raft key",
  LocalEpochRollback: "replace the node, because its disk is an old copy or a clone",
  WriterIdsExhausted: `export the data ${RescueAdvice.plaintextNote} into a new cluster, because every writer id is taken`
}
