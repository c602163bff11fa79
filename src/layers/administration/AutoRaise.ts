/**
 * Raises an older store to `Level.automatic`, once every member supports that level (SPEC §15).
 *
 * A raise that cannot finish stops nothing. The leader tries again, and meanwhile serves at the old level.
 * Proof: `test/layers/administration/AutoRaise.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import type { AdminLock } from "../../services/administration/AdminLock.ts"
import { automaticLevel } from "../../services/administration/LevelLimit.ts"
import { CapabilityGate } from "../../services/encryption/CapabilityGate.ts"
import { AppliedState } from "../../services/engine/AppliedState.ts"
import { RaftEngine } from "../../services/engine/RaftEngine.ts"
import { NodeConfig } from "../../services/node/NodeConfig.ts"
import type { Coordinator } from "../../services/requests/Coordinator.ts"
import * as Periodic from "../runtime/Periodic.ts"
import * as RunningClock from "../runtime/RunningClock.ts"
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
