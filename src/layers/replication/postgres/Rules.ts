/**
 * The rules that all implementations of `SharedLog` share: which appends are valid, and when a call is
 * refused (SPEC §25).
 *
 * The rules are pure functions of the log's head, which stores the leader and the log's first and last
 * positions. The rules reject a process that is no longer the leader. They also reject a reader if the
 * database has lost entries that the reader saw earlier.
 * Proof: `test/contracts/SharedLog.ts`.
 */

import { namePattern, type Term } from "../../../domain/Ids.ts"
import { invariant } from "../../../domain/Invariant.ts"
import { sharedCommitBytesMax, sharedLogNameMax } from "../../../domain/Limits.ts"
import {
  SharedLogFenced,
  SharedLogRolledBack,
  SharedLogTrimmed
} from "../../../domain/replication/postgres/Errors.ts"
import * as Entry from "../../../domain/replication/raft/Entry.ts"
import * as Position from "../../../domain/replication/raft/Position.ts"
import type { Append, Head, Lead, Outline, Page } from "../../../services/replication/SharedLog.ts"

/** The head of a log that has never had a leader. */
export const newHead: Head = {
  lead: { term: Position.noTerm, leader: "" },
  last: { term: Position.noTerm, index: Position.noIndex },
  trimmed: { term: Position.noTerm, index: Position.noIndex }
}

export const isSameLead = (left: Lead, right: Lead): boolean =>
  left.term === right.term && left.leader === right.leader

export const isSamePosition = (left: Position.Position, right: Position.Position): boolean =>
  left.term === right.term && left.index === right.index

export const outlineOf = ({ entries, head }: Page): Outline => ({
  head,
  entries: entries.map(({ data, index, term }) => ({ term, index, bytes: data.length }))
})

export const isName = (log: string): boolean =>
  log.length > 0 && log.length <= sharedLogNameMax && !log.includes("\0") && log.isWellFormed()

export function checkName(log: string): void {
  invariant(isName(log), `a log has a name of up to ${sharedLogNameMax} characters`)
}

export function checkLead({ leader, term }: Lead): void {
  invariant(
    term > 0 && leader.length > 0 && leader.length <= 64,
    "a leader has a positive term and a name of 1 to 64 characters"
  )
}

/**
 * Validates an append, and returns the log's new last position. Throws on an invalid append, which is a bug.
 */
export function checkAppend({ after, commit, entries, lead, records }: Append): Position.Position {
  invariant(commit >= 1, "a leader numbers its appends from 1")
  let last = after
  let bytes = 0
  for (const entry of entries) {
    invariant(entry.index === last.index + 1, "the entries of an append follow one another")
    invariant(
      last.term <= entry.term && entry.term <= lead.term,
      "entry terms never decrease or exceed the leader's term"
    )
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

/** The record named `moving` has this value while the log's move into the database is unfinished. */
export const isMoving: Uint8Array = Buffer.from([1])

/**
 * Whether the log may be emptied to start a move. That is allowed if the log has no entries, or if its
 * `moving` record shows that an earlier move is unfinished.
 */
export const mayBegin = ({ last }: Head, moving: Uint8Array | undefined): boolean =>
  last.index === 0 || (moving?.length ?? 0) > 0

/** The current state of the log in the database. */
export interface Found {
  readonly head: Head
  /**
   * The term that the database has stored at the caller's last known index, or `undefined` if no entry has
   * that index.
   */
  readonly termThere: Term | undefined
}

/**
 * Whether the database has lost an entry that the caller saw earlier, for example in a restore. `seen` is the
 * position of that entry.
 *
 * Returns false if `seen` is older than the last trimmed entry. The database no longer knows the term at that
 * index, so a loss cannot be detected.
 */
function isGone({ head, termThere }: Found, seen: Position.Position): boolean {
  if (seen.index > head.last.index) return true
  if (seen.index < head.trimmed.index) return false
  return seen.term !== (seen.index === head.trimmed.index ? head.trimmed.term : termThere)
}

export const rolledBack = (log: string, head: Head, seen: Position.Position): SharedLogRolledBack =>
  new SharedLogRolledBack({ log, seen, last: head.last })

/** Returns the error for reading the entries after position `seen`, or `undefined` if the read is allowed. */
export function refusalToReader(
  log: string,
  current: Found,
  seen: Position.Position
): SharedLogTrimmed | SharedLogRolledBack | undefined {
  const { head } = current
  if (isGone(current, seen)) return rolledBack(log, head, seen)
  if (seen.index >= head.trimmed.index) return undefined
  return new SharedLogTrimmed({ log, after: seen, trimmed: head.trimmed })
}

export const fenced = (log: string, { lead }: Head): SharedLogFenced =>
  new SharedLogFenced({ log, leader: lead.leader, term: lead.term })

/**
 * Returns an error if another process has taken over the log, or if the database has lost an entry that the
 * caller saw earlier. `seen` is the position of that entry.
 */
export function refusalToLeader(
  log: string,
  current: Found,
  { lead, seen }: { readonly lead: Lead; readonly seen: Position.Position }
): SharedLogFenced | SharedLogRolledBack | undefined {
  const { head } = current
  const isLost = isGone(current, seen) || head.lead.term < lead.term
  if (isLost) return rolledBack(log, head, seen)
  return isSameLead(head.lead, lead) ? undefined : fenced(log, head)
}

/**
 * Decides whether an append is new, already written, or refused. `commits` is the number of appends that the
 * current leader has made in its term.
 */
export function fateOf(
  log: string,
  current: Found & { readonly commits: number },
  { after, commit, lead }: Append
): "write" | "written" | SharedLogFenced | SharedLogRolledBack {
  const { commits, head } = current
  const refusal = refusalToLeader(log, current, { lead, seen: after })
  if (refusal !== undefined) return refusal
  if (commits >= commit) return "written"
  const isNext = commits === commit - 1 && isSamePosition(head.last, after)
  return isNext ? "write" : rolledBack(log, head, after)
}
