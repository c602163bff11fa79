/**
 * The changes of one request, in the form in which a node holds them for watchers (SPEC §22).
 *
 * Proof: `ChangeFeed.test.ts`, `ChangeReading.test.ts`.
 */

import type { Revision } from "../../Ids.ts"
import { countOf } from "../../storage/SortedMap.ts"
import type { StateReader } from "../../storage/StateTransaction.ts"
import type { ChangeSet } from "./Change.ts"
import * as History from "./History.ts"
import * as HistoryRecord from "./HistoryRecord.ts"
import type { NotedRow } from "./NotedChanges.ts"

/** The changes of one request. */
export interface FedChanges {
  readonly revision: Revision
  readonly rows: ReadonlyArray<NotedRow>
  /**
   * A cache of `rows` in decoded form, so that the rows are decoded only once. A watcher uses this cache if
   * its key range covers all of the rows.
   */
  opened?: ChangeSet
}

/** Lazily yields the changes of each request from the stored history. */
export function* storedFrom(reader: StateReader, from: Revision): Generator<FedChanges> {
  let rows: Array<NotedRow> = []
  let revision: Revision | undefined
  for (const { key, value: stored } of History.rowsFrom(reader, from)) {
    const next = HistoryRecord.revisionOf({ key })
    if (revision !== undefined && next !== revision) {
      yield { revision, rows }
      rows = []
    }
    revision = next
    rows.push({ key: HistoryRecord.keyOf({ key }), stored })
  }
  if (revision !== undefined) yield { revision, rows }
}

/** Returns the position of the first change at or after this revision. */
export const placeOf = (changes: ReadonlyArray<FedChanges>, revision: Revision): number =>
  countOf(changes.length, (at) => changes[at]!.revision < revision)

/** The approximate memory that one row's JavaScript objects use, in both stored and decoded form. */
const rowOverheadBytes = 1_024

/**
 * Returns an upper bound on the memory that the changes use. Each value is counted twice, because the feed
 * can hold both its stored form and its decoded form.
 */
export const memoryBytesOf = ({ rows }: FedChanges): number =>
  rows.reduce(
    (bytes, { key, stored }) => bytes + rowOverheadBytes + key.length + 2 * stored.length,
    0
  )

/**
 * Copies the changes into a buffer of their own. The original keys and values are views into larger buffers,
 * such as a whole request or the buffer pool of Node.js. Keeping the originals would keep those buffers in
 * memory.
 */
export function copyOf({ revision, rows }: FedChanges): FedChanges {
  const size = rows.reduce((bytes, { key, stored }) => bytes + key.length + stored.length, 0)
  const memory = Buffer.allocUnsafeSlow(size)
  let end = 0
  const copy = (bytes: Uint8Array) => {
    memory.set(bytes, end)
    end += bytes.length
    return memory.subarray(end - bytes.length, end)
  }
  return {
    revision,
    rows: rows.map(({ key, stored }) => ({ key: copy(key), stored: copy(stored) }))
  }
}
