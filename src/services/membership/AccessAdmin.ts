/**
 * Manages the list of clients that may use the cluster from other machines (SPEC §21).
 *
 * Only the leader makes changes. Proof: `test/layers/membership/AccessAdmin.test.ts`,
 * `test/e2e/Access.test.ts`.
 */
import * as Context from "effect/Context"
import type * as Effect from "effect/Effect"
import type { CapabilityCheckFailed } from "../../domain/encryption/capability/Errors.ts"
import type { DekUnknown } from "../../domain/encryption/Errors.ts"
import type { KeyId, Pin } from "../../domain/Ids.ts"
import type { Access, Grant, Rights } from "../../domain/membership/grants/Access.ts"
import type { AccessRefused } from "../../domain/membership/grants/Errors.ts"
import type { FileState } from "../../domain/membership/grants/UsedClusterKeys.ts"
import type { MembershipChangeInProgress } from "../../domain/membership/members/Errors.ts"
import type { LeaderLost } from "../../domain/replication/engine/Errors.ts"
import type { ReadRejection } from "../replication/RaftEngine.ts"
import type { ProposeFailure } from "../store/Coordinator.ts"

export interface Granted {
  /** The fingerprint by which the client recognizes the cluster. */
  readonly fingerprint: Pin
  /** True if the client already had this grant, so the call changed nothing. */
  readonly wasAlready: boolean
}

export interface Changed {
  readonly before: Rights
  /** True if the client already had these rights, so the call changed nothing. */
  readonly wasAlready: boolean
}

export interface Revoked {
  /** True if no client had that name, so there was nothing to revoke. */
  readonly wasAlready: boolean
  /** The number of clients that still have access. */
  readonly clientCount: number
  /**
   * True if local users (users on a node's own machine) stay locked out after the last client is removed. If
   * false, removing the last client gives a node's own account and root full access.
   */
  readonly isClosed?: boolean
  /**
   * The number of leases that the removed client had. These leases expire within a minute, and the keys
   * attached to them are then deleted.
   */
  readonly leaseCount?: number
  readonly leasedKeyCount?: number
}

/**
 * A note that one client asked for one cluster key when it connected. Such a request shows that the client
 * has the fingerprint of that key.
 *
 * `pin` identifies the client. `keyId` identifies the DEK from which the cluster key was derived. If the
 * client asked for no cluster key, `keyId` has the special value `UsedClusterKeys.certificate`.
 */
export interface KeyUse {
  readonly pin: Pin
  readonly keyId: KeyId
}

export class AccessAdmin extends Context.Service<
  AccessAdmin,
  {
    /** Returns the clients' grants, according to this node's applied state. */
    readonly current: () => Access
    /**
     * Returns true if users on a node's own machine stay locked out even after the last client is removed.
     */
    readonly isClosed: () => boolean
    /**
     * Waits until this node has applied all committed entries. Fails if no leader confirms the commit index,
     * or if this node does not reach that index in time.
     */
    readonly confirmed: Effect.Effect<void, ReadRejection>
    /**
     * Gives a client access to the cluster. If the cluster's level is too low to store grants, the call first
     * raises the level. Raising the level cannot be undone. Several prefixes are refused below their level.
     */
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
    /** Replaces a client's role and prefixes. This takes effect at once, also on open connections. */
    readonly change: (
      name: string,
      rights: Rights
    ) => Effect.Effect<Changed, AccessRefused | LeaderLost | ProposeFailure>
    /**
     * Derives a new cluster key from the active storage DEK, which is this DEK or a newer one. Returns the
     * new fingerprint. If necessary, first raises the cluster's level.
     */
    readonly renewKey: (
      keyId: KeyId
    ) => Effect.Effect<
      Pin,
      CapabilityCheckFailed | DekUnknown | LeaderLost | MembershipChangeInProgress | ProposeFailure
    >
    /** Returns the fingerprint of the current cluster key, or `undefined` before there are data keys. */
    readonly fingerprint: () => Pin | undefined
    /** Returns whether the client's access file has the current fingerprint, as far as this node knows. */
    readonly fileOf: (grant: Grant) => FileState
    /**
     * Notes that a client has connected to this node. `hostName` is the TLS server name (SNI) that the client
     * sent, or empty if it sent none. The client counts as connected for as long as `isOpen` returns true.
     */
    readonly saw: (pin: Pin, hostName: string, isOpen?: () => boolean) => void
    /**
     * Returns the clients that are connected to this node with the cluster key of this DEK, and those whose
     * use of that key is not recorded yet.
     */
    readonly usersOf: (keyId: KeyId) => ReadonlyArray<Pin>
    /**
     * Returns each `KeyUse` that has not been written to the log yet. The method {@link saw} collects them.
     * Each combination of a client and a cluster key is listed once.
     */
    readonly unrecorded: () => ReadonlyArray<KeyUse>
    /**
     * Removes a key use from the list that {@link unrecorded} returns. Call this method after the key use has
     * been written to the log. The removal is immediate, even if this node has not applied that log entry
     * yet.
     */
    readonly recorded: (use: KeyUse) => void
    /**
     * Appends a Raft log entry which says that a client uses a cluster key. Does nothing if that key use is
     * already recorded.
     */
    readonly record: (use: KeyUse) => Effect.Effect<void, LeaderLost | ProposeFailure>
    /** Revokes a client's access. This takes effect at once, also on open connections. */
    readonly remove: (name: string) => Effect.Effect<Revoked, LeaderLost | ProposeFailure>
    /** Lets local users access the cluster again. Fails while any client still has a grant. */
    readonly open: Effect.Effect<
      { readonly wasAlready: boolean },
      AccessRefused | LeaderLost | ProposeFailure
    >
  }
>()("sealog/AccessAdmin") {}
