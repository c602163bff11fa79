/**
 * Whether the operator lets this node vote again after it has noticed a rollback (SPEC §26).
 *
 * Proof: `test/layers/replication/engine/RollbackGuard.test.ts`.
 */
import * as Context from "effect/Context"

export const ForgetsRollback: Context.Reference<boolean> = Context.Reference<boolean>(
  "sealog/ForgetsRollback",
  { defaultValue: () => false }
)
