/**
 * The storage DEK from which the key of the cluster is derived, by which clients know it (SPEC §21).
 *
 * Proof: `ClusterKeyId.test.ts`.
 */

import type { SidecarState, WrappedKey } from "../encryption/SidecarState.ts"
import * as SeenKeys from "../grants/SeenKeys.ts"
import type { KeyId } from "../Ids.ts"
import type { Members } from "./Members.ts"

/** In the order in which they were created. */
export const storageKeysOf = ({ keys }: SidecarState): ReadonlyArray<WrappedKey> =>
  keys
    .filter(({ purpose }) => purpose === "storage")
    .toSorted((a, b) => a.createdIndex - b.createdIndex)

/** The first storage DEK, until the key of the cluster is renewed. `undefined` before there are DEKs. */
export const clusterKeyIdOf = (
  { clusterKeyId }: Pick<Members, "clusterKeyId">,
  sidecar: SidecarState
): KeyId | undefined => clusterKeyId || storageKeysOf(sidecar)[0]?.id

/** Clients that would be locked out without an older storage DEK, by name. */
export interface Locked {
  /** Their access files name the fingerprint that is made of it. */
  readonly recorded: ReadonlyArray<string>
  /** Nothing is recorded about them, and their files may name it. */
  readonly unrecorded: ReadonlyArray<string>
}

/** `keyId` is not the DEK of the present key, which no client may lose. */
export function lockedWithout(
  members: Pick<Members, "access" | "clusterKeyId">,
  sidecar: SidecarState,
  { keyId, today }: { readonly keyId: KeyId; readonly today: number }
): Locked {
  const storageKeys = storageKeysOf(sidecar).map(({ id }) => id)
  const current = clusterKeyIdOf(members, sidecar)
  if (current === undefined || !storageKeys.includes(keyId)) return { recorded: [], unrecorded: [] }
  // The key of the cluster is renewed to newer DEKs only: of a later one it was never made.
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
