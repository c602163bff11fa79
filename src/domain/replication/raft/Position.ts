/**
 * The position of an entry (its term and index), and arithmetic on indexes.
 *
 * `LogIndex` and `Term` are branded numbers (`Ids.ts`), and arithmetic loses the brand. These functions cast
 * the result back, which is cheaper than validating it with a schema.
 *
 * Proof: `test/domain/replication/raft/Log.test.ts`.
 */
import type { LogIndex, Term } from "../../Ids.ts"

/**
 * The identity of an entry. A leader creates at most one entry per index in its term, so two entries
 * with equal positions are the same entry (Raft thesis §3.5).
 */
export interface Position {
  readonly term: Term
  readonly index: LogIndex
}

/** The term before the first election. */
export const noTerm = 0 as Term

/** The index before the first entry. */
export const noIndex = 0 as LogIndex

export const nextTerm = (term: Term): Term => (term + 1) as Term

export const after = (index: LogIndex): LogIndex => (index + 1) as LogIndex

export const before = (index: LogIndex): LogIndex => (index - 1) as LogIndex

export const plus = (index: LogIndex, count: number): LogIndex => (index + count) as LogIndex

export const smaller = (a: LogIndex, b: LogIndex): LogIndex => (a < b ? a : b)

export const larger = (a: LogIndex, b: LogIndex): LogIndex => (a > b ? a : b)

/**
 * Returns whether a log that ends at `last` is at least as up to date as a log that ends at `ours`. The later
 * term wins. If the terms are equal, the longer log wins (Raft thesis §3.6.1).
 */
export const isAtLeast = (last: Position, ours: Position): boolean =>
  last.term > ours.term || (last.term === ours.term && last.index >= ours.index)
