/**
 * Tells damage to the state from all other failures (SPEC §26). Only such damage may start a rebuild. A
 * rebuild after any other failure could skip the entry at which the node must halt.
 *
 * Proof: `test/layers/replication/engine/StateRebuild.test.ts`.
 */

import * as Predicate from "effect/Predicate"
import { RecordCorrupted } from "../../base/bytes/Errors.ts"
import * as ErrorCode from "../../ErrorCode.ts"
import * as Explanation from "../../Explanation.ts"
import {
  AppliedIndexOutsideLog,
  DataDirectoryFailure,
  StateWriteFailure
} from "../../storage/Errors.ts"
import { ApplyFailed } from "../apply/Errors.ts"

/** A database file is missing or empty, or LMDB cannot read it. */
export class FileDamaged extends Error {
  constructor(finding: string, ...advice: ReadonlyArray<string>) {
    super(Explanation.format({ finding, advice }))
    // Not enumerable, because a printed error would then repeat its message.
    Object.defineProperty(this, "explanation", { value: { finding, advice } })
  }
}

/**
 * LMDB's codes for a broken tree: `PAGE_NOTFOUND`, `CORRUPTED`, `CURSOR_FULL`, `PAGE_FULL`, `INCOMPATIBLE`,
 * `BAD_TXN` and `PROBLEM`. A commit reports `BAD_TXN` if one of its writes has met a damaged page.
 * So does every later read of a transaction that has met such a page.
 */
const corruptionCodes: ReadonlySet<unknown> = new Set([
  -30797, -30796, -30787, -30786, -30784, -30782, -30779
])

/** The labels of the records outside the state. */
const otherRecords = /^(hardState|snapshotPointer|local|nodeKey|peerKeys|note\/.*|\w+\/log)$/

const damageTags = ["ValueCorrupted", "SidecarInconsistent", "SidecarOfAnotherCommit"]

/** True if the error proves that this node's state is damaged. */
export function isDamage(error: unknown): boolean {
  if (error instanceof ApplyFailed) {
    const { cause, reason } = error
    return reason === "valueCorrupted" || reason === "recordCorrupted" || hasCorruptionCode(cause)
  }
  if (error instanceof RecordCorrupted) return !otherRecords.test(error.record)
  if (error instanceof StateWriteFailure)
    return error.operation === "commit" && isDamageIn(error.cause)
  if (error instanceof DataDirectoryFailure)
    return error.operation === "open state" && isDamageIn(error.cause)
  // A state ahead of its log shows that the log has lost entries, which no rebuild restores.
  if (error instanceof AppliedIndexOutsideLog) return error.appliedIndex < error.firstIndex
  return damageTags.some((tag) => Predicate.isTagged(error, tag))
}

/** Like {@link isDamage}, for an error of code that uses no database but the state. */
export const isDamageIn = (error: unknown): boolean =>
  error instanceof FileDamaged || hasCorruptionCode(error) || isDamage(error)

/** True if LMDB has reported a broken tree. */
export const hasCorruptionCode = (error: unknown): boolean =>
  corruptionCodes.has(ErrorCode.of(error))
