/**
 * Waits until a leader has applied the latest configuration in its log (SPEC §14).
 *
 * To survey or count the members, read the applied members right after this wait, without yielding. The wait
 * has a time-out. Proof: `test/layers/administration/LatestConfiguration.test.ts`.
 */
import * as Effect from "effect/Effect"
import { MembershipChangeInProgress } from "../../domain/members/Errors.ts"
import { RaftEngine } from "../../services/engine/RaftEngine.ts"
import { NodeConfig } from "../../services/node/NodeConfig.ts"
import * as RunningClock from "../RunningClock.ts"

/** Builds the wait for a pending membership change. It polls once per tick, and only a leader waits. */
export const makeApplied = Effect.gen(function* () {
  const engine = yield* RaftEngine
  const { proposalTimeoutMillis, tickMillis } = yield* NodeConfig
  return Effect.gen(function* () {
    const deadline = (yield* RunningClock.nowMillis) + proposalTimeoutMillis
    while (engine.isMembershipPending()) {
      if ((yield* RunningClock.nowMillis) >= deadline) {
        return yield* new MembershipChangeInProgress({})
      }
      yield* Effect.sleep(tickMillis)
    }
  })
})
