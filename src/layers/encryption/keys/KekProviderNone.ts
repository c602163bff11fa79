/**
 * Provides no KEK. The node serves plaintext, and refuses to start on an encrypted state.
 *
 * Proof: `test/layers/encryption/keys/KekProvider.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import { KekProvider } from "../../../services/encryption/KekProvider.ts"

/** Provides no KEK. The node stores plaintext, and refuses to start if its data is encrypted. */
export const layer: Layer.Layer<KekProvider> = Layer.succeed(KekProvider, {
  source: "--kek-file",
  isOff: true,
  load: Effect.succeed(undefined)
})
