/**
 * Decides, on the leader, whether the cluster records the history of changes (SPEC §22). A watch turns the
 * history on. The leader turns it off when no client has watched for a long time, because it slows every
 * write. With `keepHistoryBytes`, the leader keeps it on instead.
 *
 * Nodes report their watches to the leader with renewals (`NodeFront`). A renewal is not written to the log,
 * because each new leader measures the idle time from the start of its own term.
 * Proof: `test/layers/store/HistoryKeeper.test.ts`.
 */
import * as Effect from "effect/Effect"
import type { Term } from "../../domain/Ids.ts"
import { invariant } from "../../domain/Invariant.ts"
import * as Limits from "../../domain/Limits.ts"
import * as Level from "../../domain/membership/level/Level.ts"
import { HistoryBytesOutOfRange } from "../../domain/store/watch/Errors.ts"
import * as History from "../../domain/store/watch/History.ts"
import { NodeConfig } from "../../services/node/NodeConfig.ts"
import { AppliedState } from "../../services/replication/AppliedState.ts"
import { RaftEngine } from "../../services/replication/RaftEngine.ts"
import { Coordinator } from "../../services/store/Coordinator.ts"
import type { KeepOptions } from "../../services/store/Watch.ts"
import * as MonotonicClock from "../base/runtime/MonotonicClock.ts"
import * as Periodic from "../base/runtime/Periodic.ts"
import * as WatchLevelGuard from "./WatchLevelGuard.ts"

const retryMillis = 1_000

/** Starts the task that expires the history or keeps it on, and returns `Watch.keep`. */
export const make = Effect.gen(function* () {
  const applied = yield* AppliedState
  const coordinator = yield* Coordinator
  const engine = yield* RaftEngine
  const hasLevel = yield* WatchLevelGuard.make
  const { historyIdleMillis, keepHistoryBytes, sessionScanMillis } = yield* NodeConfig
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
  /** One step of the task that keeps the history at `keepHistoryBytes` or more. */
  const keepOn = Effect.gen(function* () {
    const { history, members, position } = applied
    const bytes = history?.bytesMax ?? 0
    // The leadership, the level and the size all change with an entry.
    if (engine.intake()._tag === "Shut" || bytes >= keepHistoryBytes) {
      return yield* engine.appliedBeyond(position.index)
    }
    if (members.level < Level.watchesAndLeases) return yield* engine.appliedBeyond(position.index)
    // A new leader must register before it can propose. A retry would come after the first writes.
    if (engine.markerCounts()) yield* engine.sealingReady
    // A request may have set a larger size meanwhile.
    if ((applied.history?.bytesMax ?? 0) !== bytes) return
    yield* coordinator.keepHistory(keepHistoryBytes)
    // A watch sets the default size, so raising that size undoes no choice.
    if (bytes > 0 && bytes !== Limits.historyBytesDefault)
      yield* warnOfLimit(bytes, keepHistoryBytes)
  })
  const keepOnOrLog = Effect.catch(keepOn, (cause) =>
    Effect.andThen(
      Effect.logDebug("the request to keep the history of changes failed; retrying", cause),
      Effect.sleep(retryMillis)
    )
  )
  yield* Periodic.forever(
    "history expiry",
    keepHistoryBytes > 0
      ? keepOnOrLog
      : Effect.andThen(Effect.sleep(sessionScanMillis), expireOrLog)
  )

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
      const wanted = bytes ?? history?.bytesMax ?? (keepHistoryBytes || Limits.historyBytesDefault)
      yield* coordinator.keepHistory(Math.max(wanted, keepHistoryBytes))
      if (bytes !== undefined && bytes < keepHistoryBytes)
        yield* warnOfLimit(bytes, keepHistoryBytes)
    }
    const keptHistory = applied.history
    invariant(keptHistory !== undefined, "the change history must be on at this point")
    return { since: keptHistory.since, bytes: keptHistory.bytesMax }
  })
})

const warnOfLimit = (bytes: number, keepHistoryBytes: number): Effect.Effect<void> =>
  Effect.logWarning(
    `--keep-history (keepHistoryBytes) raises the size limit of the history from ${bytes / Limits.mebibyte} to ${keepHistoryBytes / Limits.mebibyte} MiB; for a smaller history, lower it on every member`
  )
