/**
 * Retires a data key that is no longer needed (SPEC §18).
 *
 * Proof: `test/e2e/RetireDek.test.ts`.
 */
import * as Context from "effect/Context"
import type * as Effect from "effect/Effect"
import type { DekNeeded, DekUnknown } from "../../domain/encryption/Errors.ts"
import type { LeaderLost } from "../../domain/engine/Errors.ts"
import type { KeyId } from "../../domain/Ids.ts"
import type { ProposeFailure } from "../requests/Coordinator.ts"

export type RetireFailure = DekNeeded | DekUnknown | LeaderLost | ProposeFailure

export interface RetireOptions {
  /** Retires the key even if some access files still name the fingerprint that is derived from it. */
  readonly locksOutClients?: boolean
}

export class KeyRetirement extends Context.Service<
  KeyRetirement,
  {
    /** Fails if the data key does not exist or is active. It does not contact other members. */
    readonly requireReplaced: (keyId: KeyId) => Effect.Effect<void, RetireFailure>
    /**
     * Retires the data key. The node-level implementation does not check whether other members need the key,
     * so its caller must check. The front layer, which users call, asks every member first.
     */
    readonly retire: (keyId: KeyId, options?: RetireOptions) => Effect.Effect<void, RetireFailure>
  }
>()("sealog/KeyRetirement") {}
