/**
 * Rotates the data keys that have reached their limit of age or seals (SPEC §18).
 *
 * Proof: `test/layers/encryption/keys/ShortOpenings.test.ts`.
 */
import * as Context from "effect/Context"
import type * as Effect from "effect/Effect"

export class AutoRotation extends Context.Service<
  AutoRotation,
  {
    /** Waits for a leader's first check of the keys, for a limited time. A follower does not wait. */
    readonly firstCheck: Effect.Effect<void>
  }
>()("sealog/AutoRotation") {}
