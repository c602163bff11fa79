/**
 * Decides whether the free pages of a store's file might still hold old plaintext (SPEC §18).
 *
 * LMDB does not erase a page that it frees, and the audit cannot tell whether the bytes in a free page are
 * plaintext or sealed. So the audit ignores the content of free pages, and judges a file by the file's past.
 * A file that once held plaintext is clean only if a scrub replaced it after the last plaintext was removed.
 * Proof: `test/domain/encryption/audit/FileHistory.test.ts`.
 */
import type { LogIndex } from "../../Ids.ts"

/** The reasons why a file might hold plaintext. The first reason that applies is reported. */
export const reasons = [
  /** New data is still written to the file as plaintext. */
  "notEncrypted",
  /** The file currently holds plaintext or unreadable data. */
  "holdsClear",
  /** The file has never been scrubbed, so its earlier content is unknown. */
  "notWrittenAnew",
  /**
   * No rewrite has finished, so the audit cannot tell when the last plaintext value was removed. If the last
   * scrub ran before that removal, the scrub copied plaintext into the new file.
   */
  "lastClearUnknown",
  /** The last scrub was too early: the file still held plaintext at that time. */
  "writtenAnewTooEarly"
] as const
export type Reason = (typeof reasons)[number]

interface History {
  /** True if the cluster was encrypted before its first write, so that no file ever held plaintext. */
  readonly isSealedFromStart: boolean
  /** The number of items in the file that are not sealed. */
  readonly clearCount: number
  /**
   * The log index at which a scrub last replaced the file with a copy, or `undefined` if the file was never
   * scrubbed. For a state file, this is the applied index when the copying began. For a log file, it is the
   * index of the first entry in the copy.
   */
  readonly writtenAnew: LogIndex | undefined
}

/**
 * Returns why the state file might hold plaintext, or `undefined` if it is clean. `cleanSince` is the index
 * from which all values and session results are sealed.
 */
export function whyStateMayKeep({
  clearCount,
  cleanSince,
  isSealedFromStart,
  mayKeepNames = false,
  storageEnvelopeIndex,
  writtenAnew
}: History & {
  readonly storageEnvelopeIndex: LogIndex
  readonly cleanSince: LogIndex | undefined
  /** True if the cluster can encrypt the names of keys, but this file has held names in plaintext. */
  readonly mayKeepNames?: boolean
}): Reason | undefined {
  if (storageEnvelopeIndex === 0) return "notEncrypted"
  if (clearCount > 0) return "holdsClear"
  if (isSealedFromStart && !mayKeepNames) return undefined
  if (writtenAnew === undefined) return "notWrittenAnew"
  if (mayKeepNames) return "writtenAnewTooEarly"
  if (cleanSince === undefined) return "lastClearUnknown"
  return writtenAnew >= cleanSince ? undefined : "writtenAnewTooEarly"
}

/**
 * Returns why the log file might hold plaintext, or `undefined` if it is clean. A copy of the log that starts
 * after the cutover marker is clean, because no `normal` entry after the marker is ever plaintext (SPEC §19,
 * I7).
 */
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
