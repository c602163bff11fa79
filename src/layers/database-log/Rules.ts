/**
 * What every layer of `SharedLog` decides alike: what an append is, and why one is refused (SPEC §25).
 *
 * Pure functions of the head that the database has now, so that the layers cannot disagree. What must
 * never happen here: somebody taken for the leader who is not, or for a reader of this history who has
 * seen another.
 * Proof: `test/contracts/SharedLog.ts`.
 */

import {
  SharedLogFenced,
  SharedLogRolledBack,
  SharedLogTrimmed
} from "../../domain/database-log/Errors.ts"
import { namePattern, type Term } from "../../domain/Ids.ts"
import { invariant } from "../../domain/Invariant.ts"
import { sharedCommitBytesMax, sharedLogNameMax } from "../../domain/Limits.ts"
import * as Entry from "../../domain/raft/Entry.ts"
import * as Position from "../../domain/raft/Position.ts"
import type { Append, Head, Lead } from "../../services/database-log/SharedLog.ts"

/** Of a log that nobody has led yet. */
export const newHead: Head = {
  lead: { term: Position.noTerm, leader: "" },
  last: { term: Position.noTerm, index: Position.noIndex },
  trimmed: { term: Position.noTerm, index: Position.noIndex }
}

export const isSameLead = (one: Lead, other: Lead): boolean =>
  one.term === other.term && one.leader === other.leader

export const isSamePosition = (one: Position.Position, other: Position.Position): boolean =>
  one.term === other.term && one.index === other.index

export const isName = (log: string): boolean =>
  log.length > 0 && log.length <= sharedLogNameMax && !log.includes("\0") && log.isWellFormed()

export function checkName(log: string): void {
  invariant(isName(log), `a log has a name of up to ${sharedLogNameMax} characters`)
}

export function checkLead({ leader, term }: Lead): void {
  invariant(term > 0 && leader.length > 0 && leader.length <= 64, "who leads has a term and a name")
}

/** Returns the last entry by then. A wrong append is a bug of whoever leads. */
export function checkAppend({ after, commit, entries, lead, records }: Append): Position.Position {
  invariant(commit >= 1, "the appends of a lead are counted from 1")
  let last = after
  let bytes = 0
  for (const entry of entries) {
    invariant(entry.index === last.index + 1, "the entries of an append follow one another")
    invariant(last.term <= entry.term && entry.term <= lead.term, "terms rise up to the leader's")
    bytes += Entry.bytesOf(entry)
    last = { term: entry.term, index: entry.index }
  }
  for (const [name, record] of records) {
    invariant(namePattern.test(name), "a record has a name of up to 64 letters, digits and . _ -")
    bytes += record.length
  }
  invariant(bytes <= sharedCommitBytesMax, "an append has 16 MiB at most")
  return last
}

/** The record of a log that is not whole yet. */
export const isMoving: Uint8Array = Buffer.from([1])

/** May a log be emptied, to begin anew? `moving`: the record of that name. */
export const mayBegin = ({ last }: Head, moving: Uint8Array | undefined): boolean =>
  last.index === 0 || (moving?.length ?? 0) > 0

/** What the database has now. */
export interface Found {
  readonly head: Head
  /** The term of the entry at the index that somebody has seen; `undefined` if there is none. */
  readonly termThere: Term | undefined
}

/** Is an entry that somebody has seen gone, as far as that can still be told? */
function isGone({ head, termThere }: Found, seen: Position.Position): boolean {
  if (seen.index > head.last.index) return true
  if (seen.index < head.trimmed.index) return false
  return seen.term !== (seen.index === head.trimmed.index ? head.trimmed.term : termThere)
}

export const rolledBack = (log: string, head: Head, seen: Position.Position): SharedLogRolledBack =>
  new SharedLogRolledBack({ log, seen, last: head.last })

/** Why nothing is read after `seen`; `undefined` if there is no reason. */
export function refusalToReader(
  log: string,
  found: Found,
  seen: Position.Position
): SharedLogTrimmed | SharedLogRolledBack | undefined {
  const { head } = found
  if (isGone(found, seen)) return rolledBack(log, head, seen)
  if (seen.index >= head.trimmed.index) return undefined
  return new SharedLogTrimmed({ log, after: seen, trimmed: head.trimmed })
}

export const fenced = (log: string, { lead }: Head): SharedLogFenced =>
  new SharedLogFenced({ log, leader: lead.leader, term: lead.term })

/** Why somebody who has led, and has seen that entry, writes no more; `undefined` if it leads still. */
export function refusalToLeader(
  log: string,
  found: Found,
  { lead, seen }: { readonly lead: Lead; readonly seen: Position.Position }
): SharedLogFenced | SharedLogRolledBack | undefined {
  const { head } = found
  const isLost = isGone(found, seen) || head.lead.term < lead.term
  if (isLost) return rolledBack(log, head, seen)
  return isSameLead(head.lead, lead) ? undefined : fenced(log, head)
}

/** What becomes of an append: it is written now, was before, or is refused. `commits`: of who leads now. */
export function fateOf(
  log: string,
  found: Found & { readonly commits: number },
  { after, commit, lead }: Append
): "write" | "written" | SharedLogFenced | SharedLogRolledBack {
  const { commits, head } = found
  const refusal = refusalToLeader(log, found, { lead, seen: after })
  if (refusal !== undefined) return refusal
  if (commits >= commit) return "written"
  const isNext = commits === commit - 1 && isSamePosition(head.last, after)
  return isNext ? "write" : rolledBack(log, head, after)
}
