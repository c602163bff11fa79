/**
 * Forgetting a DEK that nothing needs any more (SPEC §18).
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
  /** Retires it although the access files of some clients still name the fingerprint that is made of it. */
  readonly locksOutClients?: boolean
}

export class KeyRetirement extends Context.Service<
  KeyRetirement,
  {
    /** Fails if the cluster does not have that DEK, or if it is active. Asks no other member. */
    readonly requireReplaced: (keyId: KeyId) => Effect.Effect<void, RetireFailure>
    /**
     * Of the node itself: the caller has proven that no member needs the DEK. The service in front of it,
     * which users call, asks every member first.
     */
    readonly retire: (keyId: KeyId, options?: RetireOptions) => Effect.Effect<void, RetireFailure>
  }
>()("sealog/KeyRetirement") {}
