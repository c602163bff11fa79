/**
 * By which keys a client knows the cluster, as a part of its grant: so that no data key is retired behind a
 * fingerprint that an access file still names (SPEC §21).
 *
 * Written only when it changes: a client that keeps its file costs one entry, and one that still uses an old
 * file besides a new one costs one entry a day. What must never happen: a client whose only file names a key
 * that counts as unused. Proof: `SeenKeys.test.ts`.
 */
import type { KeyId } from "../Ids.ts"

/** A storage DEK, and the key of the cluster that is derived from it. */
export interface SeenKey {
  /** {@link certificate} if the client trusts the certificate of the operator instead. */
  readonly keyId: KeyId
  /** Days since 1970, by the clock of the leader. 0: the access file names it, and was not used yet. */
  readonly day: number
}

/** Ascending by id, each once. */
export type SeenKeys = ReadonlyArray<SeenKey>

export const certificate = 0 as KeyId

/** A client that used an old key within this time may still need it, although it has a new one too. */
const quietDaysMin = 7

/** Each node notes by which keys its open connections know the cluster, this often. */
export const notedEachMillis = 2_000
/** All connections that are open now have been noted by then, and the state has what is new. */
export const notedWithinMillis = 3 * notedEachMillis
const dayMillis = 86_400_000

export const dayOf = (atMillis: number): number => Math.max(1, Math.floor(atMillis / dayMillis))

/** Of a new grant: its access file names the present key of the cluster. */
export const given = (current: KeyId): SeenKeys => [{ keyId: current, day: 0 }]

/** What is known once the client has used that key; the same object if that is nothing new. */
export function withUse(seen: SeenKeys | undefined, use: SeenKey, current: KeyId): SeenKeys {
  const before = seen?.find(({ keyId }) => keyId === use.keyId)
  const isLasting = use.keyId === current || use.keyId === certificate
  const isKnown = before !== undefined && before.day > 0 && (isLasting || before.day >= use.day)
  if (seen !== undefined && isKnown) return seen
  const others = (seen ?? []).filter(({ keyId }) => keyId !== use.keyId)
  return [...others.filter((other) => !isReplaced(other, use.keyId, current)), use].toSorted(
    (a, b) => a.keyId - b.keyId
  )
}

/**
 * A client that uses the present key for the first time has a new file, which replaced the old one. If the
 * old file is used again, its key comes back. A client that turns out to trust the certificate needs no key
 * that it never used.
 */
const isReplaced = (other: SeenKey, used: KeyId, current: KeyId): boolean =>
  used === current ? other.keyId !== certificate : used === certificate && other.day === 0

interface Moment {
  readonly current: KeyId
  readonly today: number
}

/** Would the client be locked out without that older key? */
export function needs(seen: SeenKeys, keyId: KeyId, { current, today }: Moment): boolean {
  const use = seen.find((each) => each.keyId === keyId)
  if (use === undefined) return false
  const hasNewFile = seen.some((each) => each.keyId === current)
  return !hasNewFile || today - use.day < quietDaysMin
}

/**
 * `current`: it names the present key, or the client needs none. `outdated`: it names an older one. `both`:
 * there are two files. `unknown`: the client has not connected since the cluster records this.
 */
export const fileStates = ["current", "outdated", "both", "unknown"] as const
export type FileState = (typeof fileStates)[number]

export function fileStateOf(seen: SeenKeys | undefined, moment: Moment): FileState {
  if (seen === undefined) return "unknown"
  const { current } = moment
  const isOldNeeded = seen.some(
    ({ keyId }) => keyId !== current && keyId !== certificate && needs(seen, keyId, moment)
  )
  if (!isOldNeeded) return "current"
  return seen.some(({ keyId }) => keyId === current) ? "both" : "outdated"
}
