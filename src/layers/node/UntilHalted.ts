/**
 * Runs work on the node that is inside a program, and tells it when the node has halted, and why.
 *
 * A node that halts refuses what is asked of it with `NodeStopped`, which has the reason as a sentence
 * only. So work that is merely raced against `Sealog.halted` may end by that refusal. What must never
 * happen: a halt that the program sees as something else. Proof: `test/layers/node/NodeHalted.test.ts`.
 */
import * as Effect from "effect/Effect"
import { NodeStatus } from "../../services/node/NodeStatus.ts"
import type { Replica } from "../../services/requests/Replica.ts"
import type { NodeHalted } from "./NodeHalted.ts"
import * as Sealog from "./Sealog.ts"

/**
 * Ends as `work` does while the node goes on. Once it has halted, be it before the work began, the work is
 * interrupted, and whatever it had failed with, this fails with `NodeHalted`.
 */
export const untilHalted = <A, E, R>(
  work: Effect.Effect<A, E, R>
): Effect.Effect<A, E | NodeHalted, R | NodeStatus | Replica> =>
  Effect.flatMap(NodeStatus, (status) =>
    Effect.catch(Effect.raceFirst(work, Sealog.halted), (failure) =>
      status.read().halted === undefined ? Effect.fail(failure) : Sealog.halted
    )
  )
