/**
 * Holds the newest changes in memory for watchers that are up to date, and wakes waiting watchers (SPEC §22).
 *
 * Only committed changes are published. Every change wakes all watchers of the changed key. A change
 * that the history does not record wakes every watcher. A key wait needs no history, so only its own key, a
 * restart or `wakeAll` wakes it.
 * Proof: `ChangeFeed.test.ts`.
 */
import type { Revision } from "../../Ids.ts"
import * as Limits from "../../Limits.ts"
import type * as Span from "../kv/Span.ts"
import { Backlog } from "./Backlog.ts"
import { copyOf, type FedChanges, memoryBytesOf, placeOf } from "./FedChanges.ts"
import * as HistoryRecord from "./HistoryRecord.ts"
import { WatcherIndex } from "./WatcherIndex.ts"

/**
 * Receives the revision (see {@link WatcherIndex}), and `place`, the number of watchers that the same
 * commit has already woken. If `place` is high, the callback can defer its work.
 */
export type WakeInTurn = (revision: Revision | undefined, place: number) => void

/** The feed's memory limit. Changes that no longer fit in the feed are read from the stored history. */
export const bytesMax = 8 * Limits.mebibyte

/** A mutable buffer of recent changes. Each applier has its own feed and fills it. */
export class ChangeFeed {
  /** The feed holds every change at this revision or later. */
  since: Revision
  readonly backlog = new Backlog()
  private changes: Array<FedChanges> = []
  private bytes = 0
  /** The number of bytes added to the history since the last time that all watchers were woken. */
  private unmarkedBytes = 0
  /**
   * The memory of the changes kept since a watcher last received a change, or was woken. Above
   * `bytesMax`, the feed has lost that watcher's position anyway, and stays empty until the next use.
   */
  private unusedBytes = 0
  /** The changes of the commit in progress. */
  private stagedChanges: Array<FedChanges> = []
  /** The newest revision of the commit in progress whose changes were not recorded. */
  private stagedGap: Revision | undefined = undefined
  /** The changes of the commit in progress, recorded or not. They are noted only for `keyWaits`. */
  private stagedKeys: Array<FedChanges> = []
  private readonly interests = new WatcherIndex()
  private readonly keyWaits = new WatcherIndex()
  /**
   * The callbacks of the watchers that are about to be woken. The callbacks run only after the search of
   * `interests` has finished, because a callback may add a watcher to `interests`.
   */
  private readonly pendingWakes: Array<(place: number) => void> = []

  constructor(since: Revision) {
    this.since = since
  }

  /** If true, each change must be passed to `noteKeys`, even while the history is off. */
  get hasKeyWaits(): boolean {
    return !this.keyWaits.isEmpty
  }

  /** Notes the changed keys. Their key waits are woken only if the commit succeeds. */
  noteKeys(changes: FedChanges): void {
    if (this.hasKeyWaits) this.stagedKeys.push(changes)
  }

  /** Adds these changes to `stagedChanges`. They are published only if the commit succeeds. */
  note(changes: FedChanges): void {
    this.stagedChanges.push(changes)
  }

  /**
   * Notes that `revision` changed keys while the history was off. Any watcher may have missed a change, so
   * the commit wakes them all at their own positions, where they fail with `Compacted`.
   */
  noteGap(revision: Revision): void {
    this.stagedGap = revision
    this.backlog.unstage()
    // The history dropped the earlier changes of this commit when it was turned off.
    if (this.stagedChanges.length > 0) this.stagedChanges = []
  }

  /** Discards the staged changes after a failed commit. */
  drop(): void {
    this.stagedChanges = []
    this.stagedKeys = []
    this.stagedGap = undefined
    this.backlog.unstage()
  }

  /**
   * Publishes the staged changes once the commit is readable, and wakes the watchers of the changed keys.
   *
   * Each time a quarter of `historyBytesMax` has been written, this method wakes all other watchers too, so
   * that they advance to the current revision. Otherwise a watcher whose key rarely changes could stay at an
   * old revision until the history drops that revision.
   */
  tell(historyBytesMax: number): void {
    const { stagedGap } = this
    this.stagedGap = undefined
    if (stagedGap !== undefined) {
      this.dropBefore((stagedGap + 1) as Revision)
      this.backlog.clear()
      this.interests.wakeAll(undefined)
    }
    if (this.stagedChanges.length > 0) this.publish(historyBytesMax)
    const restartedAt = this.backlog.commit()
    // An idle watcher must move to the history's new start, or its client could not resume.
    if (restartedAt !== undefined) this.interests.wakeAll(restartedAt)
    if (this.stagedKeys.length > 0) notify(this.keyWaits, this.stagedKeys.splice(0))
    this.wakePending()
  }

  private publish(historyBytesMax: number): void {
    const { stagedChanges } = this
    this.stagedChanges = []
    const next = (stagedChanges.at(-1)!.revision + 1) as Revision
    notify(this.interests, stagedChanges)
    let bytes = 0
    for (const changes of stagedChanges) bytes += bytesOf(changes)
    this.unmarkedBytes += bytes
    this.backlog.age(bytes, historyBytesMax)
    if (this.unmarkedBytes >= historyBytesMax / 4) {
      this.unmarkedBytes = 0
      this.interests.wakeAll(next)
    }
    if (this.pendingWakes.length > 0) this.noteUse()
    if (this.unusedBytes <= bytesMax) this.keep(stagedChanges)
    else this.dropBefore(next)
  }

  private keep(committed: ReadonlyArray<FedChanges>): void {
    for (const changes of committed) {
      const bytes = memoryBytesOf(changes)
      this.changes.push(copyOf(changes))
      this.bytes += bytes
      this.unusedBytes += bytes
    }
    this.evict()
  }

  /** Notes that a watcher receives changes, from the feed or from the stored history. */
  noteUse(): void {
    this.unusedBytes = 0
  }

  /**
   * Empties the feed and wakes all watchers, which then read from the stored history. Call this when the feed
   * no longer matches the state, for example after a snapshot is installed.
   */
  restart(since: Revision): void {
    this.since = since
    this.changes = []
    this.bytes = 0
    this.backlog.clear()
    this.wakeAll()
  }

  /** Advances all waiting watchers to `next`, which must be the revision after the newest. */
  mark(next: Revision): void {
    this.interests.wakeAll(next)
    this.wakePending()
  }

  /** Drops the changes before `since`. No watcher is woken. */
  dropBefore(since: Revision): void {
    if (since <= this.since) return
    this.since = since
    for (const changes of this.changes.splice(0, placeOf(this.changes, since)))
      this.bytes -= memoryBytesOf(changes)
  }

  /** Wakes all watchers and key waits. Each checks for changes, and that this node can still serve it. */
  wakeAll(): void {
    this.keyWaits.wakeAll(undefined)
    this.interests.wakeAll(undefined)
    this.wakePending()
  }

  /** Yields the changes from `revision` on, in order. `revision` must not be older than `since`. */
  *from(revision: Revision): Generator<FedChanges> {
    for (let at = placeOf(this.changes, revision); at < this.changes.length; at++)
      yield this.changes[at]!
  }

  /**
   * Calls `wake` once, when any key in `span` is changed (see {@link WatcherIndex}). Returns a function that
   * cancels the wait. Cancelling works even while a commit is waking other watchers.
   */
  wait(span: Span.Span, wake: WakeInTurn): () => void {
    return this.waitIn(this.interests, span, wake)
  }

  /** Like `wait`, but works without the history. The caller must read the key to learn what has happened. */
  waitForKey(span: Span.Span, wake: WakeInTurn): () => void {
    return this.waitIn(this.keyWaits, span, wake)
  }

  private waitIn(index: WatcherIndex, span: Span.Span, wake: WakeInTurn): () => void {
    let isWaiting = true
    const unregister = index.add(span, (revision) => {
      unregister()
      this.pendingWakes.push((place) => {
        if (isWaiting) wake(revision, place)
      })
    })
    return () => {
      isWaiting = false
      unregister()
    }
  }

  private wakePending(): void {
    for (const [place, wake] of this.pendingWakes.splice(0).entries()) wake(place)
  }

  /** Drops the older half of the changes when the feed is full. Dropping many at once is cheaper. */
  private evict(): void {
    if (this.bytes <= bytesMax) return
    let count = 0
    while (this.bytes > bytesMax / 2 && count < this.changes.length) {
      const { revision } = this.changes[count]!
      this.bytes -= memoryBytesOf(this.changes[count]!)
      this.since = (revision + 1) as Revision
      count += 1
    }
    this.changes = this.changes.slice(count)
  }
}

function notify(index: WatcherIndex, committed: ReadonlyArray<FedChanges>): void {
  for (const { revision, rows } of committed) {
    for (const { key } of rows) index.changed(key, revision)
  }
}

/** Returns the size of the changes in bytes, as measured for the history's size limit. */
const bytesOf = ({ rows }: FedChanges): number =>
  rows.reduce((bytes, { key, stored }) => bytes + HistoryRecord.costOf(key, stored), 0)
