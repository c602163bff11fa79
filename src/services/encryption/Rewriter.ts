/**
 * Orders the *rewrite*, which encrypts all stored data with the active storage key (SPEC §18). This covers
 * both plaintext and data under an older key. Each member then seals its rows when it copies its state.
 *
 * Proof: `test/layers/encryption/cleanup/Rewriter.test.ts`.
 */

import * as Context from "effect/Context"
import type * as Effect from "effect/Effect"
import type { CapabilityCheckFailed } from "../../domain/encryption/capability/Errors.ts"
import type { StorageEnvelopeNotEnabled } from "../../domain/encryption/Errors.ts"
import type { KeyId, LogIndex } from "../../domain/Ids.ts"
import type { AccessDenied } from "../../domain/membership/grants/Errors.ts"
import type { MembershipChangeInProgress } from "../../domain/membership/members/Errors.ts"
import type { LeaderLost } from "../../domain/replication/engine/Errors.ts"
import type { RewriteStatus } from "../../domain/server/api/AdminApi.ts"
import type { ProposeFailure } from "../store/Coordinator.ts"

/** The result of starting a rewrite. A rewrite encrypts all stored data under the active storage key. */
export interface RewriteBegun {
  /** The storage key that the rewrite seals everything with. */
  readonly keyId: KeyId
  /** The index of the entry that began the rewrite. */
  readonly index: LogIndex
  /** True if a rewrite under this key had begun before the call, so the call changed nothing. */
  readonly wasAlreadyBegun: boolean
}

/** Why a rewrite could not be started. */
export type RewriteFailure =
  | AccessDenied
  | LeaderLost
  | ProposeFailure
  | CapabilityCheckFailed
  | MembershipChangeInProgress
  | StorageEnvelopeNotEnabled

export class Rewriter extends Context.Service<
  Rewriter,
  {
    /**
     * Begins a rewrite, unless one has already begun under the active key. If necessary, first raises the
     * cluster to `Level.sealingCopies`.
     */
    readonly begin: Effect.Effect<RewriteBegun, RewriteFailure>
    /**
     * Returns this node's progress in the latest rewrite, or `undefined` if no rewrite has begun.
     */
    readonly status: () => RewriteStatus | undefined
  }
>()("sealog/Resealing") {}
