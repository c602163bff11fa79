/**
 * Who may use the cluster from elsewhere, and changing that (SPEC §21).
 *
 * Changes are the leader's. Proof: `test/layers/administration/AccessAdmin.test.ts`,
 * `test/e2e/Access.test.ts`.
 */
import * as Context from "effect/Context"
import type * as Effect from "effect/Effect"
import type { CapabilityCheckFailed } from "../../domain/capability/Errors.ts"
import type { DekUnknown } from "../../domain/encryption/Errors.ts"
import type { LeaderLost } from "../../domain/engine/Errors.ts"
import type { Access, Grant } from "../../domain/grants/Access.ts"
import type { AccessRefused } from "../../domain/grants/Errors.ts"
import type { FileState } from "../../domain/grants/SeenKeys.ts"
import type { KeyId, Pin } from "../../domain/Ids.ts"
import type { MembershipChangeInProgress } from "../../domain/members/Errors.ts"
import type { ProposeFailure } from "../requests/Coordinator.ts"

export interface Granted {
  /** By which the client knows the cluster. */
  readonly fingerprint: Pin
  /** It was so before. */
  readonly wasAlready: boolean
}

export interface Revoked {
  /** No client had that name. */
  readonly wasAlready: boolean
  /** Clients that still have access. */
  readonly clientCount: number
  /** Without any client: does the cluster reject local users? Otherwise they may do everything. */
  readonly isClosed?: boolean
  /** Leases of the removed client. They end within a minute, and their keys with them. */
  readonly leaseCount?: number
  readonly leasedKeyCount?: number
}

/** A client has used the key of the cluster that is made of this DEK. */
export interface KeyUse {
  readonly pin: Pin
  readonly keyId: KeyId
}

export class AccessAdmin extends Context.Service<
  AccessAdmin,
  {
    /** As this node has applied it. */
    readonly current: () => Access
    /** Does the cluster reject local users although no client has access? */
    readonly isClosed: () => boolean
    /** Returns once this node has applied what the cluster had decided, or cannot find out. */
    readonly confirmed: Effect.Effect<void>
    /** Raises the cluster to the level that has access first, if need be: there is no way down. */
    readonly add: (
      grant: Grant
    ) => Effect.Effect<
      Granted,
      | AccessRefused
      | CapabilityCheckFailed
      | LeaderLost
      | MembershipChangeInProgress
      | ProposeFailure
    >
    /**
     * Clients know the cluster by a key that is made of that storage DEK from now on. Returns its
     * fingerprint. Raises the cluster to the level that knows of it first, if need be.
     */
    readonly renewKey: (
      keyId: KeyId
    ) => Effect.Effect<
      Pin,
      CapabilityCheckFailed | DekUnknown | LeaderLost | MembershipChangeInProgress | ProposeFailure
    >
    /** By which clients should know the cluster; `undefined` before there are data keys. */
    readonly fingerprint: () => Pin | undefined
    /** Which key of the cluster the access file of that client names, as far as this node knows. */
    readonly fileOf: (grant: Grant) => FileState
    /** A client has connected to this node, and asked for it by that name (SNI); empty: by none. */
    readonly saw: (pin: Pin, hostName: string) => void
    /** What this node {@link saw} and the replicated state does not have. Bounded by clients and keys. */
    readonly unrecorded: () => ReadonlyArray<KeyUse>
    /** It is no longer {@link unrecorded}, whether or not this node has applied that yet. */
    readonly recorded: (use: KeyUse) => void
    /** Writes it to the log, unless the state has it. */
    readonly record: (use: KeyUse) => Effect.Effect<void, LeaderLost | ProposeFailure>
    /** Takes effect at once, on open connections too. */
    readonly remove: (name: string) => Effect.Effect<Revoked, LeaderLost | ProposeFailure>
    /** Lets local users in again, once no client has access. */
    readonly open: Effect.Effect<
      { readonly wasAlready: boolean },
      AccessRefused | LeaderLost | ProposeFailure
    >
  }
>()("sealog/AccessAdmin") {}
