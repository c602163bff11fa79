/**
 * Decodes the rows that the statements of `SharedLogSql` return (SPEC §25).
 *
 * Proof: `test/layers/replication/postgres/Rows.test.ts`.
 */
import type { LogIndex, Term } from "../../../domain/Ids.ts"
import { invariant } from "../../../domain/Invariant.ts"
import { kinds } from "../../../domain/replication/log/EntryRecord.ts"
import type { Entry } from "../../../domain/replication/raft/Entry.ts"
import type { Position } from "../../../domain/replication/raft/Position.ts"
import type { Head } from "../../../services/replication/SharedLog.ts"
import { type Found, newHead } from "./Rules.ts"
import type { Row } from "./StatementRunner.ts"

/** The decoded table row that describes one log: its head, its count of appends, and its snapshot. */
export interface Stored extends Found {
  readonly commits: number
  readonly snapshot: StoredSnapshot | undefined
}

export interface StoredSnapshot {
  readonly id: string
  readonly at: Position
  readonly pieces: number
}

/** Drivers may return large integers as numbers, strings or bigints. */
const positionOf = (term: unknown, index: unknown): Position => ({
  term: Number(term) as Term,
  index: Number(index) as LogIndex
})

/** Decodes the row of a log. A log that has never had a leader has no row. */
export function storedOf(row: Row | undefined): Stored {
  if (row === undefined) {
    return { head: newHead, commits: 0, termThere: undefined, snapshot: undefined }
  }
  const head: Head = {
    lead: { term: Number(row.term) as Term, leader: String(row.leader) },
    last: positionOf(row.last_term, row.last_index),
    trimmed: positionOf(row.trimmed_term, row.trimmed_index)
  }
  const termThere = row.term_there ?? undefined
  const snapshot = {
    id: String(row.snapshot),
    at: positionOf(row.snapshot_term, row.snapshot_index),
    pieces: Number(row.snapshot_pieces)
  }
  return {
    head,
    commits: Number(row.commits),
    termThere: termThere === undefined ? undefined : (Number(termThere) as Term),
    snapshot: snapshot.at.index === 0 ? undefined : snapshot
  }
}

/**
 * Decodes the page of entries that follow index `after`. Throws if an entry is missing, which happens only in
 * a damaged database.
 */
export function entriesOf<A>(
  rows: ReadonlyArray<Row>,
  after: LogIndex,
  fieldsOf: (row: Row) => A
): ReadonlyArray<A & Position> {
  const entries: Array<A & Position> = []
  for (const row of rows) {
    // If there are no entries, the query still returns one row, in which the entry columns are NULL.
    if ((row.index ?? undefined) === undefined) break
    const position = positionOf(row.entry_term, row.index)
    invariant(position.index === after + entries.length + 1, "a log in a database has no gap")
    entries.push({ ...position, ...fieldsOf(row) })
  }
  return entries
}

export function contentOf(row: Row): Pick<Entry, "data" | "kind"> {
  const kind = kinds[Number(row.kind) - 1]
  invariant(kind !== undefined, "an entry in a database is of a known kind")
  return { kind, data: bytesOf(row.body) }
}

export const sizeOf = (row: Row): { readonly bytes: number } => ({ bytes: Number(row.bytes) })

export function bytesOf(body: unknown): Uint8Array {
  invariant(body instanceof Uint8Array, "the driver returns a bytea column as a Uint8Array")
  return body
}
