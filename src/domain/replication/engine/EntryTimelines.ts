/**
 * Updates the `Timeline` of each entry that this leader appends, while the engine writes and commits the
 * entry. These measurements never affect what the engine does.
 *
 * An entry's commit time should measure only the wait for the followers. However, the engine works in rounds,
 * and reads the followers' acknowledgements only between rounds. An acknowledgement can therefore lie unread
 * while the leader syncs its log or applies entries.
 *
 * This module corrects for that delay, which the leader causes. It takes the duration of the last round
 * before the commit, and moves that duration from the entry's commit time to its sync time and apply time.
 * Proof: `test/domain/replication/engine/Timeline.test.ts`, `test/layers/store/SlowRequests.test.ts`.
 */
import type { HardState } from "../raft/HardState.ts"
import type { Position } from "../raft/Position.ts"
import type { Timeline } from "./Timeline.ts"

interface Tracked extends Position {
  readonly timeline: Timeline
  /** The number of the round in which the engine's loop wrote the entry. */
  readonly round: number
}

/**
 * The timelines of one engine's uncommitted entries. The class is mutable. All times are in milliseconds, and
 * come from a monotonic clock.
 */
export class EntryTimelines {
  private readonly unsynced: Array<Tracked> = []
  /** The synced entries that await their commit, in log order. The engine limits their total size. */
  private readonly uncommitted: Array<Tracked> = []
  private round = 0
  private commit = 0
  /**
   * The time at which the current step began. Each round of the engine's loop has two steps. The first step
   * writes the log, and the second step does all remaining work.
   */
  private stepStartedAt = 0
  private lastSyncMillis = 0
  private lastApplyMillis = 0

  /** Starts to track an entry, which the next round will write. */
  appended({ index, term }: Position, timeline: Timeline | undefined): void {
    if (timeline !== undefined) this.unsynced.push({ index, term, timeline, round: this.round + 1 })
  }

  /**
   * Call this when the engine's loop is idle. An idle loop reads the next acknowledgement at once, so the
   * previous round cannot delay it. The duration of that round is therefore not deducted from commit time.
   */
  idled(): void {
    this.lastSyncMillis = 0
    this.lastApplyMillis = 0
  }

  /** Call this when the engine's loop starts a round. `term` and `commit` come from Raft's `Ready`. */
  roundStarted({ commit, term }: HardState, at: number): void {
    for (let next = this.uncommitted[0]; next !== undefined; next = this.uncommitted[0]) {
      if (next.term === term && next.index > commit) break
      this.uncommitted.shift()
      // Skip an entry of an earlier term, because another leader's entry may have replaced it.
      if (next.term === term) this.committed(next, at)
    }
    for (const { timeline } of this.unsynced) timeline.enter("sync", at)
    this.round += 1
    this.commit = commit
    this.stepStartedAt = at
    this.idled()
  }

  /** Call this when the entries that were written in the current round have become durable. */
  synced(at: number): void {
    for (const entry of this.unsynced) {
      const isCommitted = entry.index <= this.commit
      entry.timeline.enter(isCommitted ? "apply" : "commit", at)
      if (!isCommitted) this.uncommitted.push(entry)
    }
    this.unsynced.length = 0
    this.lastSyncMillis = at - this.stepStartedAt
    this.stepStartedAt = at
  }

  roundEnded(at: number): void {
    this.lastApplyMillis = at - this.stepStartedAt
  }

  private committed({ round, timeline }: Tracked, at: number): void {
    timeline.enter("apply", at)
    timeline.moveFromCommit("apply", this.lastApplyMillis)
    // If the last round wrote this entry, the entry's sync time already includes that round's sync. Do not
    // add that time twice.
    if (round !== this.round) timeline.moveFromCommit("sync", this.lastSyncMillis)
  }
}
