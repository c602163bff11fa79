/**
 * Sealing anew what the state has in clear or under an old storage DEK (SPEC §18): begun by an operator,
 * gone on with by whoever leads.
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
  /** The storage DEK that everything is to be under. */
  readonly keyId: KeyId
  /** Of the entry that began it. */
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
    /** Idempotent for the active DEK. Raises the cluster to the level that knows of it, if need be. */
    readonly begin: Effect.Effect<RewriteBegun, RewriteFailure>
    /** As this node has applied it; `undefined` if nobody has asked for it yet. */
    readonly status: () => RewriteStatus | undefined
  }
>()("sealog/Resealing") {}
