/**
 * How a key of a running store differs from the same key in a snapshot (SPEC §16).
 *
 * Proof: `test/layers/node/restore/KvRestore.test.ts`.
 */
import type { Revision } from "../../Ids.ts"
import * as ReadableError from "../../ReadableError.ts"
import type { StoredValue } from "../../store/machine/ValueStore.ts"

/** The number of keys in each state. Every selected key of the snapshot or the store counts once. */
export interface Counts {
  /** The key was missing, and the restore created it. */
  readonly restored: number
  /** The key differed, and the restore overwrote it. */
  readonly replaced: number
  /** Only the snapshot has the key. Only a dry run leaves a key in this state. */
  readonly missing: number
  /** The store has another value or another deadline. */
  readonly changed: number
  /** Only the store has the key. */
  readonly added: number
  /** A client changed the key during the restore, so the key was skipped. */
  readonly conflict: number
  /** The key has a lease in the snapshot or in the store, so it was skipped. */
  readonly leased: number
  /** The deadline in the snapshot has passed, so the key was skipped. */
  readonly expired: number
  /** The snapshot's row cannot be read, so the key was skipped. */
  readonly damaged: number
  /** The restore stopped at the write of the key, which may have been applied. */
  readonly unknown: number
  /** The store has the same value, deadline and lease. */
  readonly same: number
}

/** What a restore found or did for one key. */
export type State = keyof Counts

export const none: Counts = {
  restored: 0,
  replaced: 0,
  missing: 0,
  changed: 0,
  added: 0,
  conflict: 0,
  leased: 0,
  expired: 0,
  damaged: 0,
  unknown: 0,
  same: 0
}

/** One key that differs from the snapshot, or that did until the restore wrote it. It holds no value. */
export interface KeyDifference {
  /** What the restore found or did. `RestoreKeysResult` describes each state. */
  readonly state: State
  /** The whole key. */
  readonly key: Uint8Array
  /** The revision at which the store's key was last written, or `undefined` if the store lacks the key. */
  readonly revision: Revision | undefined
}

/**
 * The restore stopped after it had begun to write. The written keys stay, and a second run restores the rest.
 *
 * No predicate of `Failure` matches this error. Test its `cause` instead.
 */
export class RestoreStopped extends ReadableError.Tagged("RestoreStopped")<{
  /** The keys that the restore has handled. */
  readonly counts: Counts
  /** The failure of the store, or the error in the snapshot. */
  readonly cause: Error
}> {
  override get message(): string {
    const { replaced, restored, unknown } = this.counts
    const doubt = unknown === 0 ? "" : `, and perhaps ${unknown} more`
    return `the restore stopped after writing ${restored + replaced} keys${doubt} (${this.cause.message}); to restore the rest, fix the cause and run it again`
  }
}

/** Both values must come from reads with `withExpiry`. */
export const isSame = (saved: StoredValue, live: StoredValue | undefined): boolean =>
  live !== undefined &&
  live.expiresAt === saved.expiresAt &&
  (live.lease ?? null) === saved.lease &&
  Buffer.compare(live.value, saved.value) === 0

/** Compares a key of the snapshot with the store. A restore may write only `missing` and `changed` keys. */
export function stateOf(
  saved: StoredValue | undefined,
  live: StoredValue | undefined,
  nowMillis: number
): State {
  if (saved === undefined) return "damaged"
  if (isSame(saved, live)) return "same"
  // A lock without its lease would be held forever, and a put would take a live key from its holder.
  if (saved.lease || live?.lease) return "leased"
  // A put with a past deadline would delete the store's key.
  if (saved.expiresAt !== undefined && saved.expiresAt <= nowMillis) return "expired"
  return live === undefined ? "missing" : "changed"
}
