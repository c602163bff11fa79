/**
 * Runs a program's work on its embedded node, and fails with the reason if the node halts.
 *
 * A halted node rejects requests with `NodeStopped`, which has the reason only as text. Work that is merely
 * raced against `Sealog.halted` may end with that rejection first. With this function, the program always
 * sees a halt as `NodeHalted`. Proof: `test/layers/node/NodeHalted.test.ts`.
 */
import * as Effect from "effect/Effect"
import { NodeStatus } from "../../services/node/NodeStatus.ts"
import type { Replica } from "../../services/requests/Replica.ts"
import type { NodeHalted } from "./NodeHalted.ts"
import * as Sealog from "./Sealog.ts"

/**
 * Returns the result of `work` while the node runs. If the node halts, even before the work has begun,
 * interrupts the work and fails with `NodeHalted` instead of the work's own error.
 */
export const untilHalted = <A, E, R>(
  work: Effect.Effect<A, E, R>
): Effect.Effect<A, E | NodeHalted, R | NodeStatus | Replica> =>
  Effect.flatMap(NodeStatus, (status) =>
    Effect.catch(Effect.raceFirst(work, Sealog.halted), (failure) =>
      status.read().halted === undefined ? Effect.fail(failure) : Sealog.halted
    )
  )
