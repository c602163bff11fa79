/**
 * Makes the leader turn off the history of changes when no client has used a watch for a long time, because
 * recording that history slows every write (SPEC §22).
 *
 * While a node has watchers, it asks the leader at intervals to keep the history (`NodeFront`).
 * Proof: `test/layers/requests/HistoryExpiry.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import type { LogIndex } from "../../domain/Ids.ts"
import * as History from "../../domain/watch/History.ts"
import { AppliedState } from "../../services/engine/AppliedState.ts"
import { RaftEngine } from "../../services/engine/RaftEngine.ts"
import { NodeConfig } from "../../services/node/NodeConfig.ts"
import { Coordinator } from "../../services/requests/Coordinator.ts"
import * as MonotonicClock from "../runtime/MonotonicClock.ts"
import * as Periodic from "../runtime/Periodic.ts"

const make = Effect.gen(function* () {
  const applied = yield* AppliedState
  const coordinator = yield* Coordinator
  const engine = yield* RaftEngine
  const { historyIdleMillis, sessionScanMillis } = yield* NodeConfig
  /** The log index of the latest request to keep the history, and when this leader first saw that request. */
  let lastRenewal: { readonly askedIndex: LogIndex; readonly sinceMillis: number } | undefined

  const scan = Effect.gen(function* () {
    const { history } = applied
    if (engine.intake()._tag === "Shut" || !History.isKept(history)) {
      lastRenewal = undefined
      // There is nothing to expire until this node becomes the leader or the history is turned on. Either
      // event comes with a new log entry, so sleep until the next entry is applied.
      return yield* engine.appliedBeyond(applied.position.index)
    }
    const now = yield* MonotonicClock.nowMillis
    const { askedIndex } = history
    if (lastRenewal?.askedIndex !== askedIndex) lastRenewal = { askedIndex, sinceMillis: now }
    if (now - lastRenewal.sinceMillis >= historyIdleMillis) yield* coordinator.keepHistory(0)
  })
  const scanOrLog = Effect.catch(scan, (cause) =>
    Effect.logDebug(
      "no watch needs the history of changes any more, but the request to stop recording it failed; retrying later",
      cause
    )
  )
  yield* Periodic.every("history expiry", sessionScanMillis, scanOrLog)
})

export const layer = Layer.effectDiscard(make)
