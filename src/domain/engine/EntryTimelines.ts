/**
 * Advances the timelines of this leader's entries as the rounds write and commit them.
 *
 * The loop reads acknowledgements only between rounds. If a quorum stores an entry while the leader is
 * still syncing or applying, the entry waits for the leader and not for the quorum. So the work of the last
 * round before a commit counts as sync or apply time. Nothing here affects what the engine does.
 * Proof: `test/domain/engine/Timeline.test.ts`, `test/layers/requests/SlowRequests.test.ts`.
 */
import type { HardState } from "../raft/HardState.ts"
import type { Position } from "../raft/Position.ts"
import type { Timeline } from "./Timeline.ts"

interface Tracked extends Position {
  readonly timeline: Timeline
  /** The number of the round that wrote the entry. */
  readonly round: number
}

/** Mutable: one per engine. Times are milliseconds of a monotonic clock. */
export class EntryTimelines {
  private readonly unsynced: Array<Tracked> = []
  /** In log order. Bounded by the engine's limit on uncommitted bytes. */
  private readonly uncommitted: Array<Tracked> = []
  private round = 0
  private commit = 0
  /** When the current step of the round began: first its write, then the rest. */
  private stepStartedAt = 0
  private lastSyncMillis = 0
  private lastApplyMillis = 0

  /** The next round that starts writes this entry. */
  appended({ index, term }: Position, timeline: Timeline | undefined): void {
    if (timeline !== undefined) this.unsynced.push({ index, term, timeline, round: this.round + 1 })
  }

  /** The loop has read its inbox and has nothing to do, so the last round delayed no commit. */
  idled(): void {
    this.lastSyncMillis = 0
    this.lastApplyMillis = 0
  }

  /** The loop has read its inbox and has a Ready, whose term and commit index these are. */
  roundStarted({ commit, term }: HardState, at: number): void {
    for (let next = this.uncommitted[0]; next !== undefined; next = this.uncommitted[0]) {
      if (next.term === term && next.index > commit) break
      this.uncommitted.shift()
      // In a later term the commit index may cover another entry. The batch stays in its commit phase.
      if (next.term === term) this.committed(next, at)
    }
    for (const { timeline } of this.unsynced) timeline.enter("sync", at)
    this.round += 1
    this.commit = commit
    this.stepStartedAt = at
    this.idled()
  }

  /** The write of this round is durable. */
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
    // The entry's own write is in its sync phase already.
    if (round !== this.round) timeline.moveFromCommit("sync", this.lastSyncMillis)
  }
}
