/**
 * Applies the steps of a purge, which remove the copies of deleted data from the rows of the state
 * (SPEC §27). The copies are in the results of sessions, in the history, and in the cursor of the rewrite.
 * Proof: `PurgeSteps.test.ts`.
 */
import type { LogIndex } from "../../Ids.ts"
import * as Level from "../../membership/level/Level.ts"
import type { Purge } from "../../storage/PurgeRecord.ts"
import type { SessionWrites } from "../../store/session/SessionWrites.ts"
import type { PurgeCommand } from "../log/PurgeCommand.ts"
import { type CommitContext, purgeHistory } from "./StoreChanges.ts"

/** A command that does not fit the level, the purge or its stage changes nothing. */
export function apply(
  changing: CommitContext,
  writes: SessionWrites,
  command: PurgeCommand,
  index: LogIndex
): void {
  const { groupId, keys, state, transaction } = changing
  const { applied, members, purge, sidecar } = state
  if (members.level < Level.purge) return
  if (command._tag === "BeginPurge") {
    state.purge = {
      stage: "results",
      revision: applied.revision,
      begunIndex: index,
      endedIndex: 0 as LogIndex,
      graceMillis: command.graceMillis
    }
    return
  }
  if (purge?.begunIndex !== command.begunIndex) return
  if (command._tag === "PurgeResults" && purge.stage === "results") {
    const context = { groupId, keys, sidecar, copiesSeal: members.level >= Level.sealingCopies }
    for (const [position, write] of command.writes.entries()) {
      writes.dropThrough(transaction, context, { ...write, place: { index, position } })
    }
    writes.save(transaction, context)
    if (sidecar.storageEnvelopeIndex !== 0) state.sealed("storage", command.writes.length)
  } else if (command._tag === "PurgeHistory" && purge.endedIndex === 0) {
    state.purge = dropHistory(changing, purge, index)
  } else if (command._tag === "FinishPurge" && purge.stage === "files") {
    state.purge = { ...purge, stage: "finished" }
  }
}

function dropHistory(changing: CommitContext, purge: Purge, index: LogIndex): Purge {
  purgeHistory(changing)
  const { state } = changing
  const { history, resealing } = state
  const hasRows = history !== undefined && history.oldest <= purge.revision
  // A running rewrite still needs its cursor, which may be a deleted name.
  if (hasRows || resealing?.endedIndex === 0) return { ...purge, stage: "history" }
  state.resealing = resealing && {
    ...resealing,
    next: { ...resealing.next, from: new Uint8Array(0) }
  }
  return { ...purge, stage: "files", endedIndex: index }
}
