/**
 * Decides, on the leader, whether the cluster records the history of changes (SPEC §22). A watch turns the
 * history on. The leader turns it off when no client has watched for a long time, because it slows every write.
 *
 * Nodes report their watches to the leader with renewals (`NodeFront`). A renewal is not written to the log,
 * because each new leader measures the idle time from the start of its own term.
 * Proof: `test/layers/requests/HistoryKeeper.test.ts`.
 */
import * as Effect from "effect/Effect"
import type { Term } from "../../domain/Ids.ts"
import { invariant } from "../../domain/Invariant.ts"
import * as Limits from "../../domain/Limits.ts"
import { HistoryBytesOutOfRange } from "../../domain/watch/Errors.ts"
import * as History from "../../domain/watch/History.ts"
import { AppliedState } from "../../services/engine/AppliedState.ts"
import { RaftEngine } from "../../services/engine/RaftEngine.ts"
import { NodeConfig } from "../../services/node/NodeConfig.ts"
import { Coordinator } from "../../services/requests/Coordinator.ts"
import type { KeepOptions } from "../../services/requests/Watch.ts"
import * as MonotonicClock from "../runtime/MonotonicClock.ts"
import * as Periodic from "../runtime/Periodic.ts"
import * as WatchLevelGuard from "./WatchLevelGuard.ts"

/** Starts the task that expires the history, and returns `Watch.keep`. */
export const make = Effect.gen(function* () {
  const applied = yield* AppliedState
  const coordinator = yield* Coordinator
  const engine = yield* RaftEngine
  const hasLevel = yield* WatchLevelGuard.make
  const { historyIdleMillis, sessionScanMillis } = yield* NodeConfig
  const nowMillis = yield* MonotonicClock.now
  /** A node reports a watch up to one pause between renewals early, so the leader waits that much longer. */
  const idleMillisMax = historyIdleMillis + History.renewalMillisOf(historyIdleMillis)
  /** The latest use of the history that this node knows of, and the term in which it led then. */
  let lastUse: { readonly term: Term; readonly atMillis: number } | undefined
  /** True while the entry that turns the history off is proposed, but not applied. */
  let isExpiring = false

  const expire = Effect.gen(function* () {
    const intake = engine.intake()
    if (intake._tag === "Shut" || !History.isKept(applied.history)) {
      lastUse = undefined
      // There is nothing to expire until this node becomes the leader or the history is turned on. Either
      // event comes with a new log entry, so sleep until the next entry is applied.
      return yield* engine.appliedBeyond(applied.position.index)
    }
    if (lastUse?.term !== intake.term) lastUse = { term: intake.term, atMillis: nowMillis() }
    if (nowMillis() - lastUse.atMillis < idleMillisMax) return
    isExpiring = true
    yield* Effect.ensuring(
      coordinator.keepHistory(0),
      Effect.sync(() => {
        isExpiring = false
      })
    )
  })
  const expireOrLog = Effect.catch(expire, (cause) =>
    Effect.logDebug(
      "no watch needs the history of changes any more, but the request to stop recording it failed; retrying later",
      cause
    )
  )
  yield* Periodic.every("history expiry", sessionScanMillis, expireOrLog)

  return Effect.fnUntraced(function* ({ bytes, isRenewed = false }: KeepOptions) {
    const { historyBytesMax: most, historyBytesMin: least } = Limits
    if (bytes !== undefined && !(Number.isInteger(bytes) && bytes >= least && bytes <= most)) {
      return yield* new HistoryBytesOutOfRange({ bytes, bytesMin: least, bytesMax: most })
    }
    yield* hasLevel
    const history = History.isKept(applied.history) ? applied.history : undefined
    // Always propose a limit, because this node may not have applied the latest one.
    const needsEntry = bytes !== undefined || history === undefined || isExpiring
    if (needsEntry || isRenewed) {
      // On a follower the call fails here, and is forwarded to the leader.
      const intake = engine.intake()
      if (intake._tag === "Shut") return yield* intake.reason
      lastUse = { term: intake.term, atMillis: nowMillis() }
    }
    if (needsEntry) {
      yield* coordinator.keepHistory(bytes ?? history?.bytesMax ?? Limits.historyBytesDefault)
    }
    const keptHistory = applied.history
    invariant(keptHistory !== undefined, "the change history must be on at this point")
    return { since: keptHistory.since, bytes: keptHistory.bytesMax }
  })
})
