/**
 * Raises an older store to `Level.automatic`, once every member supports that level (SPEC §15).
 *
 * A raise that cannot finish stops nothing. The leader tries again, and meanwhile serves at the old level.
 * Proof: `test/layers/membership/AutoRaise.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import { CapabilityGate } from "../../services/encryption/CapabilityGate.ts"
import type { AdminLock } from "../../services/membership/AdminLock.ts"
import { automaticLevel } from "../../services/membership/LevelLimit.ts"
import { NodeConfig } from "../../services/node/NodeConfig.ts"
import { AppliedState } from "../../services/replication/AppliedState.ts"
import { RaftEngine } from "../../services/replication/RaftEngine.ts"
import type { Coordinator } from "../../services/store/Coordinator.ts"
import * as Periodic from "../base/runtime/Periodic.ts"
import * as RunningClock from "../base/runtime/RunningClock.ts"
import * as LeadingTerm from "./LeadingTerm.ts"
import * as LevelUpgrade from "./LevelUpgrade.ts"

type Needs = AdminLock | AppliedState | CapabilityGate | Coordinator | NodeConfig | RaftEngine

/** The pause between two attempts: 2 s by default. */
const pauseTicks = 20

const attempt = Effect.gen(function* () {
  const engine = yield* RaftEngine
  const level = yield* automaticLevel
  yield* yield* LeadingTerm.make
  if (engine.markerCounts()) yield* engine.sealingReady
  // Ask once without the lock, so that the wait for a silent member delays no other administration.
  yield* (yield* CapabilityGate).pins(level)
  yield* (yield* LevelUpgrade.make)(level)
}).pipe(Effect.ignore)

const isDue = Effect.gen(function* () {
  return (yield* AppliedState).members.level < (yield* automaticLevel)
})

/** The background task. It ends when the cluster has that level. */
export const layer: Layer.Layer<never, never, Needs> = Layer.effectDiscard(
  Periodic.fork(
    "upgrade",
    Effect.gen(function* () {
      const pauseMillis = pauseTicks * (yield* NodeConfig).tickMillis
      yield* (yield* RaftEngine).replayed
      while (yield* isDue) yield* Effect.andThen(Effect.sleep(pauseMillis), attempt)
    })
  )
)

/** Raises a store that has a single member at once. Run it after the replay, and before the first call. */
export const ifAlone: Effect.Effect<void, never, Needs> = Effect.gen(function* () {
  if (!(yield* isDue) || (yield* AppliedState).members.byId.size > 1) return
  yield* RunningClock.timeoutOption(attempt, (yield* NodeConfig).proposalTimeoutMillis)
})
