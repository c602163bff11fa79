/**
 * Waits until the node's callers can reach it. An embedded node may first encrypt its store, and no lease can
 * be renewed meanwhile. Proof: `test/layers/node/StartEncryption.test.ts`.
 */
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"

export const Started: Context.Reference<Effect.Effect<void>> = Context.Reference<
  Effect.Effect<void>
>("sealog/Started", { defaultValue: () => Effect.void })
