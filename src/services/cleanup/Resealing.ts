/**
 * The rewrite, which seals the state's plaintext and the rows under old keys with the active storage key
 * (SPEC §18). An operator begins it, and the current leader continues it.
 *
 * Proof: `test/layers/cleanup/Resealing.test.ts`.
 */
import * as Context from "effect/Context"
import type * as Effect from "effect/Effect"
import type { RewriteStatus } from "../../domain/api/AdminApi.ts"
import type { CapabilityCheckFailed } from "../../domain/capability/Errors.ts"
import type { StorageEnvelopeNotEnabled } from "../../domain/encryption/Errors.ts"
import type { KeyId, LogIndex } from "../../domain/Ids.ts"
import type { MembershipChangeInProgress } from "../../domain/members/Errors.ts"
import type { ProposeFailure } from "../requests/Coordinator.ts"

export interface RewriteBegun {
  /** The storage key that the rewrite seals everything with. */
  readonly keyId: KeyId
  /** The index of the entry that began the rewrite. */
  readonly index: LogIndex
  readonly wasAlreadyBegun: boolean
}

export type RewriteFailure =
  | ProposeFailure
  | CapabilityCheckFailed
  | MembershipChangeInProgress
  | StorageEnvelopeNotEnabled

export class Resealing extends Context.Service<
  Resealing,
  {
    /** Idempotent for the active key. Raises the cluster to `Level.resealable` first if necessary. */
    readonly begin: Effect.Effect<RewriteBegun, RewriteFailure>
    /** Returns the progress that this node has applied, or `undefined` if no rewrite has begun. */
    readonly status: () => RewriteStatus | undefined
  }
>()("sealog/Resealing") {}
