/**
 * What every membership change on the leader needs: the facts to decide on, and a way to propose the change
 * (SPEC §15).
 *
 * Proof: `test/layers/membership/ClusterAdmin.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import * as Result from "effect/Result"
import type { Term } from "../../domain/Ids.ts"
import type * as Administration from "../../domain/membership/members/Administration.ts"
import { MembershipChangeInProgress } from "../../domain/membership/members/Errors.ts"
import { ProposalTimedOut } from "../../domain/replication/engine/Errors.ts"
import type { MembershipChange } from "../../domain/replication/raft/MembershipChange.ts"
import type { Turn } from "../../services/membership/AdminLock.ts"
import type { ChangeFailure } from "../../services/membership/ClusterAdmin.ts"
import { Boot } from "../../services/node/Boot.ts"
import { NodeConfig } from "../../services/node/NodeConfig.ts"
import { AppliedState } from "../../services/replication/AppliedState.ts"
import { RaftEngine } from "../../services/replication/RaftEngine.ts"
import { Sidecar } from "../../services/replication/Sidecar.ts"
import { Transport } from "../../services/replication/Transport.ts"
import * as RunningClock from "../base/runtime/RunningClock.ts"

/** Returns a function that reads the current `Administration.Facts`, the input of a membership decision. */
export const makeFacts = Effect.gen(function* () {
  const applied = yield* AppliedState
  const sidecar = yield* Sidecar
  const engine = yield* RaftEngine
  const transport = yield* Transport
  const { learnerLagMax: lagMax } = yield* NodeConfig
  const { memberId: self } = yield* Boot
  return (): Administration.Facts => {
    const { commit, progress } = engine.status()
    const connections = transport.connections()
    return {
      members: applied.members,
      self,
      commit,
      matchOf: (id) => progress.get(id)?.match,
      isReachable: (id) => connections.some(({ isConnected, peer }) => peer === id && isConnected),
      isFallingBehind: (id) => progress.get(id)?.isFallingBehind === true,
      isEncrypted: sidecar.state().active.raft !== 0,
      lagMax
    }
  }
})

/** Wraps the engine's call, and translates the engine's errors into errors for the operator. */
export const make = Effect.gen(function* () {
  const applied = yield* AppliedState
  const engine = yield* RaftEngine
  const { proposalTimeoutMillis: timeoutMillis } = yield* NodeConfig
  /**
   * Proposes the change. Keeps the `AdminLock` lock until the change is applied or fails, even if
   * the caller is interrupted.
   */
  const propose = (
    change: MembershipChange,
    { keep, term }: { readonly term: Term; readonly keep?: Turn["keep"] }
  ): Effect.Effect<void, ChangeFailure> =>
    Effect.uninterruptibleMask((restore) =>
      Effect.suspend(() => {
        const settle = keep?.() ?? (() => {})
        const changing = Effect.ensuring(engine.changeMembership(change, term), Effect.sync(settle))
        return Effect.flatMap(Effect.forkDetach(changing, { startImmediately: true }), (fibre) =>
          restore(Fiber.join(fibre))
        )
      })
    ).pipe(
      (answer) =>
        RunningClock.timeoutOrElse(answer, {
          duration: timeoutMillis,
          orElse: () => Effect.fail(new ProposalTimedOut({ timeoutMillis }))
        }),
      // The engine refuses this change if another membership change was applied after the decision.
      Effect.catchTag("MembershipChangeRefused", () =>
        Effect.fail(new MembershipChangeInProgress({}))
      ),
      Effect.asVoid
    )
  /**
   * Decides again if another change got in between, for as long as a proposal may take. The other change may
   * be automatic: one starts whenever a member gets a new address or public key. An automatic change must not
   * make an operator's command fail. `change` must wait until no change is pending.
   */
  const afterOthers = Effect.fnUntraced(function* <A, E>(change: Effect.Effect<A, E>) {
    const deadline = (yield* RunningClock.nowMillis) + timeoutMillis
    for (;;) {
      const { byId } = applied.members
      const result = yield* Effect.result(change)
      const isOvertaken =
        Result.isFailure(result) &&
        result.failure instanceof MembershipChangeInProgress &&
        (engine.isMembershipPending() || applied.members.byId !== byId)
      if (!isOvertaken || (yield* RunningClock.nowMillis) >= deadline) {
        return yield* Effect.fromResult(result)
      }
    }
  })
  return { propose, afterOthers }
})
