/**
 * Runs a program's work on its embedded node, and fails with the reason if the node halts.
 *
 * A halted node rejects requests with `NodeStopped`, which gives the reason only as text. If you race your
 * work against `Sealog.halted` yourself, the work may fail with `NodeStopped` before `Sealog.halted` fails.
 * With `untilHalted`, the program always sees a halt as `NodeHalted`.
 * Proof: `test/layers/node/NodeHalted.test.ts`.
 */
import * as Effect from "effect/Effect"
import { NodeStatus } from "../../services/node/NodeStatus.ts"
import type { Replica } from "../../services/store/Replica.ts"
import type { NodeHalted } from "./NodeHalted.ts"
import * as Sealog from "./Sealog.ts"

/**
 * Runs `work` and returns its result. If the node halts, this function interrupts the work and fails with
 * `NodeHalted` instead of the work's own error. It also fails if the node halted before the work began.
 */
export const untilHalted = <A, E, R>(
  work: Effect.Effect<A, E, R>
): Effect.Effect<A, E | NodeHalted, R | NodeStatus | Replica> =>
  Effect.flatMap(NodeStatus, (status) =>
    Effect.catch(Effect.raceFirst(work, Sealog.halted), (failure) =>
      status.read().halted === undefined ? Effect.fail(failure) : Sealog.halted
    )
  )
