/**
 * Finds the storage DEK from which the cluster key is derived. Clients recognize the cluster by that key
 * (SPEC §21).
 *
 * Proof: `ClusterKeyId.test.ts`.
 */

import type { SidecarState, WrappedKey } from "../encryption/SidecarState.ts"
import * as SeenKeys from "../grants/SeenKeys.ts"
import type { KeyId } from "../Ids.ts"
import type { Members } from "./Members.ts"

/** Returns the storage DEKs, oldest first. */
export const storageKeysOf = ({ keys }: SidecarState): ReadonlyArray<WrappedKey> =>
  keys
    .filter(({ purpose }) => purpose === "storage")
    .toSorted((a, b) => a.createdIndex - b.createdIndex)

/** Returns the first storage DEK until the cluster key is renewed, and `undefined` before there are DEKs. */
export const clusterKeyIdOf = (
  { clusterKeyId }: Pick<Members, "clusterKeyId">,
  sidecar: SidecarState
): KeyId | undefined => clusterKeyId || storageKeysOf(sidecar)[0]?.id

/** The names of the clients that would be locked out if an older storage DEK were retired. */
export interface Locked {
  /** These clients' access files name the fingerprint that is derived from that DEK. */
  readonly recorded: ReadonlyArray<string>
  /** Nothing is recorded about these clients, so their access files may name that fingerprint. */
  readonly unrecorded: ReadonlyArray<string>
}

/** `keyId` must not be the DEK of the current cluster key, which every client needs. */
export function lockedWithout(
  members: Pick<Members, "access" | "clusterKeyId">,
  sidecar: SidecarState,
  { keyId, today }: { readonly keyId: KeyId; readonly today: number }
): Locked {
  const storageKeys = storageKeysOf(sidecar).map(({ id }) => id)
  const current = clusterKeyIdOf(members, sidecar)
  if (current === undefined || !storageKeys.includes(keyId)) return { recorded: [], unrecorded: [] }
  // The cluster key is only renewed to newer DEKs, so it was never derived from a DEK after the current one.
  const wasMaybeKnown = storageKeys.indexOf(keyId) < storageKeys.indexOf(current)
  const grants = [...members.access.values()]
  const namesOf = (isLocked: (seen: SeenKeys.SeenKeys | undefined) => boolean) =>
    grants.filter(({ seen }) => isLocked(seen)).map(({ name }) => name)
  return {
    recorded: namesOf(
      (seen) => seen !== undefined && SeenKeys.needs(seen, keyId, { current, today })
    ),
    unrecorded: namesOf((seen) => seen === undefined && wasMaybeKnown)
  }
}
