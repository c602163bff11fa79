/**
 * Reads a watcher's next changes, one page at a time. Recent changes are read from memory, and older changes
 * are read from the stored history (SPEC §22).
 *
 * A page never splits the changes of one request. No change is skipped or repeated at a page boundary.
 * Proof: `ChangeReading.test.ts` compares the pages with a plain list of the changes.
 */
import type { Revision } from "../../Ids.ts"
import * as Limits from "../../Limits.ts"
import type { StateReader } from "../../storage/StateTransaction.ts"
import * as Span from "../kv/Span.ts"
import type { StoredValue } from "../machine/ValueStore.ts"
import type { Change, ChangeSet } from "./Change.ts"
import type { ChangeFeed } from "./ChangeFeed.ts"
import { type FedChanges, storedFrom } from "./FedChanges.ts"
import * as HistoryRecord from "./HistoryRecord.ts"
import type { NotedRow } from "./NotedChanges.ts"

export interface Source {
  readonly feed: ChangeFeed
  readonly reader: StateReader
  /** The newest applied revision. */
  readonly newest: Revision
  /** Decodes a stored value. Throws `ValueCorrupted` if the value is damaged. */
  readonly open: (stored: Uint8Array, key: Uint8Array) => StoredValue
}

export interface ChangeQuery {
  readonly span: Span.Span
  /** The first revision to read. The history or the backlog must still hold this revision. */
  readonly from: Revision
}

export interface ChangePage {
  /** The change sets, in revision order. Each set contains only the changes within the span. */
  readonly sets: ReadonlyArray<ChangeSet>
  /** The revision at which the next page starts. All earlier revisions have been examined. */
  readonly next: Revision
}

/** A page ends once either limit is reached, but always includes all changes of its last request. */
const pageRowsMax = 512
const pageBytesMax = 512 * Limits.kibibyte

/** Reads the next page of changes. Throws `ValueCorrupted` if a value is damaged. */
export function read(source: Source, { from, span }: ChangeQuery): ChangePage {
  const { feed, newest, reader } = source
  const bounds = Span.boundsOf(span, undefined)
  const isWatched = ({ key }: NotedRow) =>
    Buffer.compare(key, bounds.from) >= 0 &&
    (bounds.until === undefined || Buffer.compare(key, bounds.until) < 0)
  const sets: Array<ChangeSet> = []
  let [rowCount, bytes] = [0, 0]
  const isInBacklog = feed.backlog.holds(from)
  const inMemory = isInBacklog ? feed.backlog : from >= feed.since ? feed : undefined
  for (const changes of inMemory?.from(from) ?? storedFrom(reader, from)) {
    const { revision, rows } = changes
    if (rowCount >= pageRowsMax || bytes >= pageBytesMax) return { sets, next: revision }
    const watchedRows = rows.filter(isWatched)
    for (const { key, stored } of rows) bytes += key.length + stored.length
    // A very large request gets its own page, so that the page fits in the room of one response.
    if (rowCount > 0 && bytes > Limits.answerBytesMax) return { sets, next: revision }
    rowCount += rows.length
    if (watchedRows.length > 0) feed.noteUse()
    if (watchedRows.length === rows.length) {
      changes.opened ??= openChanges(source, changes)
      sets.push(changes.opened)
    } else if (watchedRows.length > 0)
      sets.push(openChanges(source, { revision, rows: watchedRows }))
  }
  if (isInBacklog) return { sets, next: feed.backlog.until! }
  // Never move the watcher's position back, even if the watcher is ahead of this node.
  return { sets, next: Math.max(from, newest + 1) as Revision }
}

const openChanges = ({ open }: Source, { revision, rows }: FedChanges): ChangeSet => ({
  revision,
  changes: rows.map(({ key, stored }): Change => {
    if (HistoryRecord.isRemoval(stored)) return { _tag: "Delete", key }
    const { createRevision, value } = open(stored, key)
    return { _tag: "Put", key, value, createRevision }
  })
})
