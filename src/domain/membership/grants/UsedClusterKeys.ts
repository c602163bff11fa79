/**
 * The list of cluster keys that a client relies on. The list is stored in the client's grant (SPEC §21).
 *
 * A client uses a cluster key to verify the cluster, and each cluster key is derived from a data key. With
 * this list, the cluster can refuse to delete a data key that an access file still needs. The data key
 * behind an older cluster key is needed at least until the client connects with the current cluster key.
 *
 * Each change to the list costs a log entry, so changes are kept rare. A client's use of the current cluster
 * key is recorded only once. Its use of an older cluster key is recorded at most once a day.
 * Proof: `UsedClusterKeys.test.ts`.
 */
import type { KeyId } from "../../Ids.ts"

/** A client's use of the cluster key that is derived from one storage DEK. */
export interface SeenKey {
  /**
   * The id of the DEK. If the client verifies the cluster with the operator's TLS certificate instead, this
   * field holds the special id {@link certificate}.
   */
  readonly keyId: KeyId
  /**
   * The day on which the client used this key, in days since 1970 by the leader's clock. 0 means that the
   * client has not used its access file yet.
   */
  readonly day: number
}

/** The cluster keys that one client has used, sorted by ascending id, without duplicates. */
export type UsedClusterKeys = ReadonlyArray<SeenKey>

export const certificate = 0 as KeyId

/**
 * An old cluster key counts as needed for this many days after its last use, even if the client also uses the
 * current cluster key. The client might be using an old and a new access file side by side.
 */
const quietDaysMin = 7

const dayMillis = 86_400_000

export const dayOf = (atMillis: number): number => Math.max(1, Math.floor(atMillis / dayMillis))

/** Returns the list for a new client, whose access file refers to the current cluster key. */
export const given = (current: KeyId): UsedClusterKeys => [{ keyId: current, day: 0 }]

/**
 * Adds a cluster key that is being replaced. Its fingerprint may be in an access file that the client has yet
 * to use. Keys that no longer exist are dropped then, which bounds the list.
 */
export function withOffer(
  seenKeys: UsedClusterKeys,
  replaced: KeyId,
  exists: (keyId: KeyId) => boolean
): UsedClusterKeys {
  const left = seenKeys.filter(({ keyId }) => keyId === certificate || exists(keyId))
  const hasFingerprint = left.some(({ keyId }) => keyId !== certificate)
  if (!hasFingerprint || left.some(({ keyId }) => keyId === replaced)) return seenKeys
  return [...left, ...given(replaced)].toSorted((a, b) => a.keyId - b.keyId)
}

/** Adds a client's use of a cluster key to the list. Returns `seenKeys` itself if nothing changes. */
export function withUse(
  seenKeys: UsedClusterKeys | undefined,
  use: SeenKey,
  current: KeyId
): UsedClusterKeys {
  const previous = seenKeys?.find(({ keyId }) => keyId === use.keyId)
  const isLasting = use.keyId === current || use.keyId === certificate
  const isKnown =
    previous !== undefined && previous.day > 0 && (isLasting || previous.day >= use.day)
  if (seenKeys !== undefined && isKnown) return seenKeys
  const others = (seenKeys ?? []).filter(({ keyId }) => keyId !== use.keyId)
  return [...others.filter((other) => !isReplaced(other, use.keyId, current)), use].toSorted(
    (a, b) => a.keyId - b.keyId
  )
}

/**
 * Returns true if the key `other` can be dropped from a client's list, now that the client has used the key
 * `usedKeyId`. There are two such cases:
 * - The client has used the current key, so it has a new access file. Its older keys are dropped. If the
 *   client uses an old file again, that file's key is added back.
 * - The client has used the operator's TLS certificate to verify the cluster. Only the keys that the client
 *   has never used are dropped.
 */
const isReplaced = (other: SeenKey, usedKeyId: KeyId, current: KeyId): boolean =>
  usedKeyId === current ? other.keyId !== certificate : usedKeyId === certificate && other.day === 0

interface Moment {
  readonly current: KeyId
  readonly today: number
}

/** Returns true if retiring (deleting) the older data key `keyId` would lock the client out. */
export function needs(
  seenKeys: UsedClusterKeys,
  keyId: KeyId,
  { current, today }: Moment
): boolean {
  const use = seenKeys.find((each) => each.keyId === keyId)
  if (use === undefined) return false
  const hasNewFile = seenKeys.some((each) => each.keyId === current)
  return !hasNewFile || today - use.day < quietDaysMin
}

/**
 * The state of a client's access file:
 * - `current`: the file refers to the current cluster key, or the client needs no cluster key.
 * - `outdated`: the file refers to an older cluster key.
 * - `both`: an old file and a new file are in use.
 * - `unknown`: the client has not connected since the cluster began to record the use of cluster keys.
 */
export const fileStates = ["current", "outdated", "both", "unknown"] as const
export type FileState = (typeof fileStates)[number]

export function fileStateOf(seenKeys: UsedClusterKeys | undefined, moment: Moment): FileState {
  if (seenKeys === undefined) return "unknown"
  const { current } = moment
  const isOldNeeded = seenKeys.some(
    ({ keyId }) => keyId !== current && keyId !== certificate && needs(seenKeys, keyId, moment)
  )
  if (!isOldNeeded) return "current"
  return seenKeys.some(({ keyId }) => keyId === current) ? "both" : "outdated"
}
