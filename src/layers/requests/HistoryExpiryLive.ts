/**
 * The leader's housekeeping of the history: what nobody has watched for long is not kept any more, since it
 * costs every write (SPEC §22).
 *
 * Nodes at which somebody watches ask for it anew (`WatchFront`). Proof:
 * `test/layers/requests/HistoryExpiry.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import type { LogIndex } from "../../domain/Ids.ts"
import * as History from "../../domain/watch/History.ts"
import { AppliedState } from "../../services/engine/AppliedState.ts"
import { RaftEngine } from "../../services/engine/RaftEngine.ts"
import { NodeConfig } from "../../services/node/NodeConfig.ts"
import { Coordinator } from "../../services/requests/Coordinator.ts"
import * as MonotonicClock from "../MonotonicClock.ts"

const make = Effect.gen(function* () {
  const applied = yield* AppliedState
  const coordinator = yield* Coordinator
  const engine = yield* RaftEngine
  const { historyIdleMillis, sessionScanMillis } = yield* NodeConfig
  /** Since when this leader has seen nobody ask for it. */
  let seen: { readonly askedIndex: LogIndex; readonly sinceMillis: number } | undefined

  const look = Effect.gen(function* () {
    const { history } = applied
    if (engine.intake()._tag === "Shut" || !History.isKept(history)) {
      seen = undefined
      // A new leader and a new history both begin with an applied entry.
      return yield* engine.appliedBeyond(applied.position.index)
    }
    const now = yield* MonotonicClock.nowMillis
    const { askedIndex } = history
    if (seen?.askedIndex !== askedIndex) seen = { askedIndex, sinceMillis: now }
    if (now - seen.sinceMillis >= historyIdleMillis) yield* coordinator.keepHistory(0)
  })
  const patient = Effect.catch(look, (cause) => Effect.logDebug("the history stays for now", cause))
  yield* Effect.forkScoped(Effect.forever(Effect.andThen(Effect.sleep(sessionScanMillis), patient)))
})

export const layer = Layer.effectDiscard(make)
