/**
 * May the file of a store still have old bytes in clear in its free pages (SPEC §18)?
 *
 * LMDB leaves what was in a page that it frees, and in a free page nobody can tell clear from sealed. So only
 * the history of a file says that it has none: it was written anew after the last of them was gone. What must
 * never happen: a file called clean that has held one. Proof: `test/domain/audit/FileHistory.test.ts`.
 */
import type { LogIndex } from "../Ids.ts"

/** Why a file may; the first that holds is told. */
export const reasons = [
  /** What is written into it now is in clear. */
  "notEncrypted",
  /** It holds something in clear now, or something that nobody can read. */
  "holdsClear",
  /** It has never been written anew: nobody knows what it has held. */
  "notWrittenAnew",
  /** Nobody has said when the last value in clear was gone. */
  "lastClearUnknown",
  /** It was written anew while there was something in clear still. */
  "writtenAnewTooEarly"
] as const
export type Reason = (typeof reasons)[number]

interface History {
  /** Was the cluster sealed before its first write? Then no file of it has held one in plaintext. */
  readonly isSealedFromStart: boolean
  /** What it holds now and is not sealed. */
  readonly clearCount: number
  /**
   * Of the state: the applied index of its content when it was begun; of the log: the first index that it has
   * held. `undefined`: it was never written anew.
   */
  readonly writtenAnew: LogIndex | undefined
}

/** `cleanSince`: the index at which the last value and the last result in clear were gone. */
export function whyStateMayKeep({
  clearCount,
  cleanSince,
  isSealedFromStart,
  storageEnvelopeIndex,
  writtenAnew
}: History & {
  readonly storageEnvelopeIndex: LogIndex
  readonly cleanSince: LogIndex | undefined
}): Reason | undefined {
  if (storageEnvelopeIndex === 0) return "notEncrypted"
  if (clearCount > 0) return "holdsClear"
  if (isSealedFromStart) return undefined
  if (writtenAnew === undefined) return "notWrittenAnew"
  if (cleanSince === undefined) return "lastClearUnknown"
  return writtenAnew >= cleanSince ? undefined : "writtenAnewTooEarly"
}

/** No entry above the marker was ever in clear in a log that has the marker (SPEC §19, I7). */
export function whyLogMayKeep({
  clearCount,
  cutoverIndex,
  isSealedFromStart,
  writtenAnew
}: History & { readonly cutoverIndex: LogIndex }): Reason | undefined {
  if (cutoverIndex === 0) return "notEncrypted"
  if (clearCount > 0) return "holdsClear"
  if (isSealedFromStart) return undefined
  if (writtenAnew === undefined) return "notWrittenAnew"
  return writtenAnew > cutoverIndex ? undefined : "writtenAnewTooEarly"
}
