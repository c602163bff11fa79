/**
 * Holds the changes that running watchers have not read when the history starts again (SPEC §22).
 *
 * Only a watch that began earlier can reach them, because a new watch must start within the history. The
 * backlog is not part of the replicated state. Proof: `test/layers/membership/DeletedPast.test.ts`.
 */
import { RecordCorrupted } from "../../base/bytes/Errors.ts"
import type { Revision } from "../../Ids.ts"
import * as Limits from "../../Limits.ts"
import type { StateReader } from "../../storage/StateTransaction.ts"
import { copyOf, type FedChanges, memoryBytesOf, placeOf, storedFrom } from "./FedChanges.ts"

/** The first revision that a watcher has not read. It is `undefined` while the watcher waits for a change. */
export interface Position {
  next: Revision | undefined
}

/** Every change at the revisions `[since, until)`. */
interface Stretch {
  readonly since: Revision
  readonly until: Revision
  readonly changes: ReadonlyArray<FedChanges>
}

/** Bounds the memory, and the time for which the copy delays its entry. */
const bytesMax = 64 * Limits.mebibyte

/** Mutable. Each feed has one backlog. */
export class Backlog {
  private readonly positions = new Set<Position>()
  private held: Stretch | undefined
  /** The backlog of the commit in progress. */
  private staged: Stretch | undefined
  /** The bytes that the history has gained since it started again. */
  private ageBytes = 0

  /** The revision at which the history started again. */
  get until(): Revision | undefined {
    return this.held?.until
  }

  /** Follows a running watcher. Returns the function to call when that watcher ends. */
  follow(position: Position): () => void {
    this.positions.add(position)
    return () => {
      this.positions.delete(position)
      if (this.positions.size === 0) this.held = undefined
    }
  }

  /**
   * Copies the unread part of a history that is about to be dropped. A watcher that has just been woken has
   * no position yet, so everything from `recent` on counts as unread.
   */
  stage(reader: StateReader, history: Omit<Stretch, "changes">, recent: Revision): void {
    if (this.positions.size === 0) return
    let wanted: number = recent
    for (const { next = recent } of this.positions) wanted = Math.min(wanted, next)
    const earlier = this.staged ?? this.held
    const hasEarlier = earlier?.until === history.since
    const oldest = Math.max(wanted, hasEarlier ? earlier.since : history.since)
    function* changesFrom(from: Revision): Generator<FedChanges> {
      if (hasEarlier) yield* earlier.changes.slice(placeOf(earlier.changes, from))
      yield* storedFrom(reader, Math.max(from, history.since) as Revision)
    }
    let stretch: Stretch = { since: history.until, until: history.until, changes: [] }
    const room = { bytes: bytesMax }
    // The copy grows backwards in doubling steps, so a stalled watcher cannot crowd out the newer changes.
    for (let width = 1; stretch.since > oldest; width *= 2) {
      const since = Math.max(oldest, stretch.since - width) as Revision
      const older = copyUntil(changesFrom(since), stretch.since, room)
      if (older === undefined) break
      stretch = { ...stretch, since, changes: older.concat(stretch.changes) }
    }
    this.staged = stretch
  }

  /** Discards what the commit in progress has staged. */
  unstage(): void {
    this.staged = undefined
  }

  /** Publishes the staged backlog. Returns its end, or `undefined` if nothing was staged. */
  commit(): Revision | undefined {
    const { staged } = this
    if (staged === undefined) return undefined
    this.held = staged
    this.staged = undefined
    this.ageBytes = 0
    return staged.until
  }

  /** Notes that the history has grown. The backlog ends when the history would have dropped it. */
  age(bytes: number, historyBytesMax: number): void {
    this.ageBytes += bytes
    if (this.ageBytes > historyBytesMax) this.clear()
  }

  clear(): void {
    this.held = undefined
  }

  holds(revision: Revision): boolean {
    return this.held !== undefined && revision >= this.held.since && revision < this.held.until
  }

  /** Yields the changes from `revision` up to `until`. */
  *from(revision: Revision): Generator<FedChanges> {
    const changes = this.held?.changes ?? []
    for (let at = placeOf(changes, revision); at < changes.length; at++) yield changes[at]!
  }
}

/** Returns `undefined` if the changes are damaged, or need more than the remaining room. */
function copyUntil(
  source: Iterable<FedChanges>,
  until: Revision,
  room: { bytes: number }
): Array<FedChanges> | undefined {
  const copies: Array<FedChanges> = []
  try {
    for (const changes of source) {
      if (changes.revision >= until) break
      room.bytes -= memoryBytesOf(changes)
      if (room.bytes < 0) return undefined
      copies.push(copyOf(changes))
    }
    return copies
  } catch (error) {
    // Whether an entry applies must not depend on this node's watchers.
    if (error instanceof RecordCorrupted) return undefined
    throw error
  }
}
