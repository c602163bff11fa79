/**
 * Reads what the database holds of a log, for the audit (SPEC §25). Nothing comes from the cache.
 *
 * Proof: `test/layers/node/SharedProcedures.test.ts`, `test/layers/node/SharedSealing.test.ts`.
 */
import * as Effect from "effect/Effect"
import type { Contents } from "../../../domain/encryption/audit/DatabaseAudit.ts"
import * as Position from "../../../domain/replication/raft/Position.ts"
import type { SharedLog } from "../../../services/replication/SharedLog.ts"
import { retryWhileUnavailable } from "./CallDeadline.ts"
import * as Snapshot from "./Snapshot.ts"

/** How often the read starts again, because a compaction has replaced the snapshot. */
const retriesMax = 10

/**
 * Reads the snapshot after the entries, because a compaction moves the entries' data into a new snapshot. A
 * failure is a defect, which the audit reports as a member that did not answer.
 */
export function read<E>(
  shared: SharedLog["Service"],
  inspectEntries: Effect.Effect<void, E>
): Effect.Effect<Contents> {
  const readRest = Effect.retry(retryWhileUnavailable(shared, readOnce(shared)), {
    times: retriesMax,
    while: ({ _tag }) => _tag === "SharedLogTrimmed"
  })
  return Effect.orDie(Effect.andThen(inspectEntries, readRest))
}

const readOnce = Effect.fnUntraced(function* (shared: SharedLog["Service"]) {
  const { trimmed } = yield* shared.head
  const stored = yield* shared.snapshot
  const snapshot = stored && {
    index: stored.at.index,
    sealedLevel: yield* Snapshot.sealedLevelOf(stored.bytes)
  }
  const leftoverPieceCount = yield* shared.leftoverPieces?.count ?? Effect.succeed(0)
  return { firstIndex: Position.after(trimmed.index), snapshot, leftoverPieceCount }
})
