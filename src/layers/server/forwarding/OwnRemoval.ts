/**
 * Answers a removal that was sent through the member that it removes (SPEC §15). The leader closes that
 * member's connections at once, so the leader's own answer is lost.
 * Proof: `test/layers/server/forwarding/OwnRemoval.test.ts`, `test/e2e/RemovedMember.test.ts`.
 */
import * as Effect from "effect/Effect"
import type { MemberId, NodeName } from "../../../domain/Ids.ts"
import { LeaderLost } from "../../../domain/replication/engine/Errors.ts"
import { NodeConfig } from "../../../services/node/NodeConfig.ts"
import { briefOf, NodeStatus, unreadyOf } from "../../../services/node/NodeStatus.ts"
import * as RunningClock from "../../base/runtime/RunningClock.ts"

/** Builds a wrapper that turns `LeaderLost` into success if this node learns of its removal in time. */
export const make = Effect.gen(function* () {
  const status = yield* NodeStatus
  const { proposalTimeoutMillis, tickMillis } = yield* NodeConfig
  const awaitRemoval: Effect.Effect<{ readonly id: MemberId }> = Effect.gen(function* () {
    while (unreadyOf(status)?.reason !== "Removed") yield* Effect.sleep(tickMillis)
    return { id: briefOf(status).memberId }
  })
  return <A, E>(nodeName: NodeName, removal: Effect.Effect<A, E>) =>
    Effect.catch(removal, (failure) =>
      failure instanceof LeaderLost && nodeName === status.read().nodeName
        ? RunningClock.timeoutOrElse(awaitRemoval, {
            duration: proposalTimeoutMillis,
            orElse: () => Effect.fail(failure)
          })
        : Effect.fail(failure)
    )
})
