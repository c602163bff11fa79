/**
 * Finds the storage DEK from which the cluster key is derived. Clients use the cluster key to recognize the
 * cluster (SPEC §21).
 *
 * Proof: `ClusterKeyId.test.ts`.
 */

import { keyOf, type SidecarState, type WrappedKey } from "../../encryption/SidecarState.ts"
import type { KeyId } from "../../Ids.ts"
import * as UsedClusterKeys from "../grants/UsedClusterKeys.ts"
import type { Members } from "./Members.ts"

/** Returns the storage DEKs, oldest first. */
export const storageKeysOf = ({ keys }: SidecarState): ReadonlyArray<WrappedKey> =>
  keys
    .filter(({ purpose }) => purpose === "storage")
    .toSorted((a, b) => a.createdIndex - b.createdIndex)

/**
 * Returns the id of the DEK from which the cluster key is derived. This is the first storage DEK, unless the
 * cluster key has been renewed. Returns `undefined` if the cluster has no DEKs.
 */
export const clusterKeyIdOf = (
  { clusterKeyId }: Pick<Members, "clusterKeyId">,
  sidecar: SidecarState
): KeyId | undefined => clusterKeyId || storageKeysOf(sidecar)[0]?.id

/** Returns the grants after a renewal. Every client may have been given the cluster key of `before`. */
export function accessAfterRenewal(
  before: Pick<Members, "access" | "clusterKeyId">,
  sidecar: SidecarState
): Members["access"] {
  const replaced = clusterKeyIdOf(before, sidecar)!
  const exists = (keyId: KeyId) => keyOf(sidecar, keyId) !== undefined
  const access = new Map(before.access)
  for (const [name, grant] of before.access) {
    const seen = grant.seen && UsedClusterKeys.withOffer(grant.seen, replaced, exists)
    if (seen !== undefined && seen !== grant.seen) access.set(name, { ...grant, seen })
  }
  return access
}

/** The names of the clients that would be locked out if an older storage DEK were retired. */
export interface Locked {
  /**
   * The clients that are known to need the older DEK, because their access files trust the cluster key that
   * is derived from that DEK.
   */
  readonly recorded: ReadonlyArray<string>
  /** The clients that might need the older DEK: there is no record of which cluster key they trust. */
  readonly unrecorded: ReadonlyArray<string>
}

/**
 * Lists the clients that would be locked out if the DEK `keyId` were retired. Do not pass the DEK from which
 * the current cluster key is derived, because every client needs that DEK.
 */
export function lockedWithout(
  members: Pick<Members, "access" | "clusterKeyId">,
  sidecar: SidecarState,
  { keyId, today }: { readonly keyId: KeyId; readonly today: number }
): Locked {
  const storageKeys = storageKeysOf(sidecar).map(({ id }) => id)
  const current = clusterKeyIdOf(members, sidecar)
  if (current === undefined || !storageKeys.includes(keyId)) return { recorded: [], unrecorded: [] }
  // Each renewal derives the cluster key from a newer DEK, so all earlier cluster keys came from DEKs older
  // than `current`. An access file can depend on `keyId` only if `keyId` is one of those older DEKs.
  const wasMaybeKnown = storageKeys.indexOf(keyId) < storageKeys.indexOf(current)
  const grants = [...members.access.values()]
  const namesOf = (isLocked: (seen: UsedClusterKeys.UsedClusterKeys | undefined) => boolean) =>
    grants.filter(({ seen }) => isLocked(seen)).map(({ name }) => name)
  return {
    recorded: namesOf(
      (seen) => seen !== undefined && UsedClusterKeys.needs(seen, keyId, { current, today })
    ),
    unrecorded: namesOf((seen) => seen === undefined && wasMaybeKnown)
  }
}
