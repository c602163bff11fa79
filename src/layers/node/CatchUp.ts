/**
 * Waits until a node that has just started has caught up with a leader. Until then, the node adds nothing to
 * the majority. If `/readyz` passed earlier, a supervisor could stop the next member, and writes would stop.
 *
 * Proof: `test/layers/node/CatchUp.test.ts`, `test/e2e/Readiness.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Schedule from "effect/Schedule"
import type { RaftEngine } from "../../services/replication/RaftEngine.ts"

const pauseMillis = 100

/**
 * Never returns if the engine stops first. A sole voter already leads after its replay, so it returns at
 * once, and is ready when it prints its ready line.
 */
export const withLeader = (engine: RaftEngine["Service"]): Effect.Effect<void> =>
  Effect.suspend(() =>
    engine.status().role === "Leader"
      ? Effect.void
      : engine.readIndex.pipe(
          Effect.retry({
            schedule: Schedule.spaced(pauseMillis),
            while: ({ _tag }) => _tag !== "NodeStopped"
          }),
          Effect.catch(() => Effect.never),
          Effect.asVoid
        )
  )
