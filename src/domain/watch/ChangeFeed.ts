/**
 * The newest changes in memory, for those who watch as they are made; and who waits for the next (SPEC §22).
 *
 * What must never happen: a change told that is not committed; somebody who waits although there is one for
 * him. Proof: `ChangeFeed.test.ts`.
 */
import type { Revision } from "../Ids.ts"
import type * as Span from "../kv/Span.ts"
import * as Limits from "../Limits.ts"
import type { ChangeSet } from "./Change.ts"
import * as HistoryRecord from "./HistoryRecord.ts"
import { Interests } from "./Interests.ts"
import type { NotedRow } from "./NotedChanges.ts"

/** What one request has changed. */
export interface FedChanges {
  readonly revision: Revision
  readonly rows: ReadonlyArray<NotedRow>
  /** Opened by the first who wants all of it, for all others. */
  opened?: ChangeSet
}

/** Of the memory that it takes; older changes are read from the state. */
export const bytesMax = 8 * Limits.mebibyte

/** Mutable: one for each applier, which fills it. */
export class ChangeFeed {
  /** Every change from this revision on is held. */
  since: Revision
  private held: Array<FedChanges> = []
  private bytes = 0
  /** Since everybody was woken last. */
  private unmarkedBytes = 0
  /** Of the commit under way. */
  private noted: Array<FedChanges> = []
  private readonly interests = new Interests()
  /** Taken out of them, to be called once all are found: they may come back at once. */
  private readonly found: Array<(place: number) => void> = []

  constructor(since: Revision) {
    this.since = since
  }

  /** To be told if the commit succeeds. */
  note(changes: FedChanges): void {
    this.noted.push(changes)
  }

  /** The commit has failed. */
  drop(): void {
    this.noted = []
  }

  /**
   * It has succeeded, and everybody can read it: wakes who waits for what has changed. After a quarter of
   * what is kept, also who has heard nothing: where he is would be forgotten some day.
   */
  tell(historyBytesMax: number): void {
    if (this.noted.length === 0) return
    const { noted } = this
    this.noted = []
    for (const changes of noted) {
      const held = copied(changes)
      this.held.push(held)
      this.bytes += heldBytesOf(held)
      this.unmarkedBytes += bytesOf(changes)
    }
    this.forget()
    for (const { revision, rows } of noted) {
      for (const { key } of rows) this.interests.changed(key, revision)
    }
    if (this.unmarkedBytes >= historyBytesMax / 4) {
      this.unmarkedBytes = 0
      this.interests.wakeAll((noted.at(-1)!.revision + 1) as Revision)
    }
    this.wakeFound()
  }

  /** Other changes than these were made: whoever waits looks at the state. */
  restart(since: Revision): void {
    this.since = since
    this.held = []
    this.bytes = 0
    this.wakeAll()
  }

  /** Whoever waits looks anew: for changes, or whether there is still anybody who tells them. */
  wakeAll(): void {
    this.interests.wakeAll(undefined)
    this.wakeFound()
  }

  /** In order, from a revision on that is held. */
  *from(revision: Revision): Generator<FedChanges> {
    for (let at = this.placeOf(revision); at < this.held.length; at++) yield this.held[at]!
  }

  /**
   * Calls `wake` once, when one of these keys changes, as {@link Interests} do. Returns how to withdraw, also
   * while others of the same commit are called.
   * `place`: how many were found before it, by the same commit.
   */
  wait(span: Span.Span, wake: (revision: Revision | undefined, place: number) => void): () => void {
    let isWaiting = true
    const leave = this.interests.add(span, (revision) => {
      leave()
      this.found.push((place) => {
        if (isWaiting) wake(revision, place)
      })
    })
    return () => {
      isWaiting = false
      leave()
    }
  }

  private wakeFound(): void {
    for (const [place, wake] of this.found.splice(0).entries()) wake(place)
  }

  /** The oldest half, so that it costs little for each change. */
  private forget(): void {
    if (this.bytes <= bytesMax) return
    let count = 0
    while (this.bytes > bytesMax / 2 && count < this.held.length) {
      const { revision } = this.held[count]!
      this.bytes -= heldBytesOf(this.held[count]!)
      this.since = (revision + 1) as Revision
      count += 1
    }
    this.held = this.held.slice(count)
  }

  /** Of the first that is not older. */
  private placeOf(revision: Revision): number {
    let [from, until] = [0, this.held.length]
    while (from < until) {
      const middle = (from + until) >> 1
      if (this.held[middle]!.revision < revision) from = middle + 1
      else until = middle
    }
    return from
  }
}

/** What the history counts. */
const bytesOf = ({ rows }: FedChanges): number =>
  rows.reduce((bytes, { key, stored }) => bytes + HistoryRecord.costOf(key, stored), 0)

/** Of the objects of a row, with those of the opened change, about. */
const rowOverheadBytes = 1_024

/** What the changes take in memory at most: a value twice, once as it is stored and once opened. */
const heldBytesOf = ({ rows }: FedChanges): number =>
  rows.reduce(
    (bytes, { key, stored }) => bytes + rowOverheadBytes + key.length + 2 * stored.length,
    0
  )

/**
 * The same changes in a buffer of their own. Keys and values are views of larger buffers, of a whole request
 * or of Node's pool, and would keep all of it in memory.
 */
function copied({ revision, rows }: FedChanges): FedChanges {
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
