/**
 * A warning that `sealog serve` writes at once. It holds other lines back until the node is serving, and a
 * node with this problem may never get that far.
 *
 * Proof: `test/e2e/LateAddress.test.ts`.
 */
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"

export const IsUrgent: Context.Reference<boolean> = Context.Reference("sealog/IsUrgent", {
  defaultValue: () => false
})

export const log = (message: string): Effect.Effect<void> =>
  Effect.provideService(Effect.logWarning(message), IsUrgent, true)
