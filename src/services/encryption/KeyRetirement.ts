/**
 * Retires a data key that is no longer needed, or the old keys of a full rotation (SPEC §18).
 *
 * Proof: `test/layers/server/forwarding/KeyRetirementFront.test.ts`,
 * `test/layers/command/encryption/StepResults.test.ts`, `test/e2e/RetireDek.test.ts`.
 */
import * as Context from "effect/Context"
import type * as Effect from "effect/Effect"
import type { CapabilityCheckFailed } from "../../domain/encryption/capability/Errors.ts"
import type { DekNeeded, DekUnknown } from "../../domain/encryption/Errors.ts"
import type { KeyId, LogIndex } from "../../domain/Ids.ts"
import type { LeaderLost } from "../../domain/replication/engine/Errors.ts"
import type { SuccessOf } from "../../domain/server/api/Operations.ts"
import type { ProposeFailure } from "../store/Coordinator.ts"

export type RetireFailure = DekNeeded | DekUnknown | LeaderLost | ProposeFailure

/** The options for retiring a data key. */
export interface RetireOptions {
  /**
   * Retires the data key even if that locks out clients. Clients recognize the cluster by a fingerprint that
   * is derived from a data key. A client is locked out if the fingerprint in its access file was derived from
   * the key being retired.
   */
  readonly locksOutClients?: boolean
}

export class KeyRetirement extends Context.Service<
  KeyRetirement,
  {
    /** Checks that the data key exists and is no longer active. Does not contact other members. */
    readonly requireReplaced: (keyId: KeyId) => Effect.Effect<void, RetireFailure>
    /**
     * Retires the data key. This is safe only if no member still needs the key.
     *
     * A user's request goes to `KeyRetirementFront`, which checks with every member that the key is unused.
     * The request then goes to `KeyRetirementLive`, which makes no such check. Both layers implement this
     * service.
     */
    readonly retire: (keyId: KeyId, options?: RetireOptions) => Effect.Effect<void, RetireFailure>
    /** Begins a full rotation, unless another one has followed `previousIndex`. Returns the latest one. */
    readonly rotationBegin: (
      previousIndex: LogIndex
    ) => Effect.Effect<
      SuccessOf<"RotationBegin">,
      CapabilityCheckFailed | LeaderLost | ProposeFailure
    >
    /**
     * Retires the old keys of a full rotation, except those of fingerprints that are in use, and records its
     * end. As with `retire`, only `KeyRetirementFront` checks that these keys encrypt nothing.
     */
    readonly rotationFinish: (
      begunIndex: LogIndex
    ) => Effect.Effect<SuccessOf<"RotationFinish">, Exclude<RetireFailure, DekUnknown>>
  }
>()("sealog/KeyRetirement") {}
