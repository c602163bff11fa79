/**
 * Waits until the leader has applied every membership change that is in its Raft log (SPEC §14).
 *
 * If you need the current members, read them from the applied state right after this wait. Do not yield in
 * between, because another change could begin. If the wait times out, it fails with
 * `MembershipChangeInProgress`.
 * Proof: `test/layers/membership/LatestConfiguration.test.ts`.
 */
import * as Effect from "effect/Effect"
import { MembershipChangeInProgress } from "../../domain/membership/members/Errors.ts"
import { NodeConfig } from "../../services/node/NodeConfig.ts"
import { RaftEngine } from "../../services/replication/RaftEngine.ts"
import * as RunningClock from "../base/runtime/RunningClock.ts"

/**
 * Builds an effect that polls once per tick until no membership change is pending. On a node that is not the
 * leader, the effect returns at once.
 */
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
