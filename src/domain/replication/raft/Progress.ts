/**
 * The leader's view of one member's log, and the flow control for that member.
 *
 * The leader uses `match` to decide which entries are committed, so `match` must never exceed the index that
 * the member has acknowledged. No append is sent to a member while a snapshot is pending for it.
 * Proof: `Progress.test.ts`.
 */
import type { LogIndex } from "../../Ids.ts"
import { invariant } from "../../Invariant.ts"
import { type InflightLimits, Inflights } from "./Inflights.ts"
import { LagTrend } from "./LagTrend.ts"
import * as Position from "./Position.ts"

/** The end of the member's log is unknown, so the leader sends one append and waits for the response. */
export interface Probe {
  readonly _tag: "Probe"
  isPaused: boolean
  /**
   * True once a probe has left for this `next`. The answer to any probe starts replication at `next`, which
   * would repeat the entries of a later probe that is still under way. So a repeated probe is empty.
   */
  isSent: boolean
}

/**
 * The member keeps up, so the leader sends appends without waiting for responses, until `inflights` is full.
 */
export interface Replicate {
  readonly _tag: "Replicate"
  readonly inflights: Inflights
  readonly lag: LagTrend
  /**
   * True if `inflights` is full. The leader then sends only one empty append per heartbeat response, to find
   * out whether the appends in flight were lost.
   */
  isPaused: boolean
}

/** The member needs entries that were compacted. Appends pause until the snapshot transfer ends. */
export interface AwaitSnapshot {
  readonly _tag: "Snapshot"
  readonly pendingIndex: LogIndex
}

export type Flow = Probe | Replicate | AwaitSnapshot

const newProbe = (): Probe => ({ _tag: "Probe", isPaused: false, isSent: false })

/**
 * **Invariants**
 * 1. `match < next`.
 * 2. The entries after `match` and before `next` are in flight.
 */
export class Progress {
  /** The member's log is known to match the leader's up to this index. Never decreases within a term. */
  match: LogIndex
  /** The index of the next entry to send. */
  next: LogIndex
  /**
   * Whether the member has responded since the last quorum check. The leader always counts itself as active.
   */
  isRecentlyActive: boolean
  private currentFlow: Flow = newProbe()
  /**
   * The highest commit index that is assumed to have reached the member. When messages seem to be lost, the
   * leader lowers this field, so that the commit index is sent again.
   */
  private commitSent: LogIndex = Position.noIndex
  private readonly limits: InflightLimits

  constructor(start: {
    readonly match: LogIndex
    readonly next: LogIndex
    readonly isRecentlyActive: boolean
    readonly limits: InflightLimits
  }) {
    this.match = start.match
    this.next = start.next
    this.isRecentlyActive = start.isRecentlyActive
    this.limits = start.limits
  }

  get flow(): Flow {
    return this.currentFlow
  }

  /** Whether the leader must hold back appends to this member. */
  get isPaused(): boolean {
    return this.currentFlow._tag === "Snapshot" || this.currentFlow.isPaused
  }

  /**
   * Whether the next append may carry entries. Otherwise it is empty. If the earlier appends were all lost,
   * the response to the empty append lets replication resume.
   */
  get canSendEntries(): boolean {
    const flow = this.currentFlow
    if (flow._tag === "Probe") return !flow.isSent
    return flow._tag === "Replicate" && !flow.inflights.isFull
  }

  /**
   * Switches to probing: sending one append at a time to find where the logs match. After a delivered
   * snapshot, probing starts at the entry after the snapshot, even if the member has not acknowledged the
   * snapshot yet.
   */
  becomeProbe(): void {
    const { currentFlow } = this
    const afterMatch = Position.after(this.match)
    this.next =
      currentFlow._tag === "Snapshot"
        ? Position.larger(afterMatch, Position.after(currentFlow.pendingIndex))
        : afterMatch
    this.currentFlow = newProbe()
    this.lowerCommitSent()
  }

  becomeReplicate(): void {
    this.currentFlow = {
      _tag: "Replicate",
      inflights: new Inflights(this.limits),
      lag: new LagTrend(),
      isPaused: false
    }
    this.next = Position.after(this.match)
  }

  becomeSnapshot(index: LogIndex): void {
    this.currentFlow = { _tag: "Snapshot", pendingIndex: index }
    this.next = Position.after(index)
    this.commitSent = index
  }

  /**
   * Records that the snapshot transfer has ended. The member might still be installing the snapshot, so
   * appends stay paused until the member's next response.
   */
  snapshotReported(isDelivered: boolean): void {
    invariant(this.currentFlow._tag === "Snapshot", "a report is about a snapshot being sent")
    if (!isDelivered) this.currentFlow = newProbe()
    this.becomeProbe()
    this.pause()
  }

  /** Records that an append of `count` entries was sent. */
  appendSent(append: { readonly count: number; readonly bytes: number }): void {
    const { currentFlow } = this
    invariant(currentFlow._tag !== "Snapshot", "no append is sent while a snapshot is awaited")
    if (currentFlow._tag === "Probe") {
      currentFlow.isPaused = currentFlow.isSent || append.count > 0
      currentFlow.isSent = true
      return
    }
    if (append.count > 0) {
      this.next = Position.plus(this.next, append.count)
      currentFlow.inflights.add(Position.before(this.next), append.bytes)
    }
    currentFlow.isPaused = currentFlow.inflights.isFull
  }

  /**
   * Returns whether sending `commit` could advance the member's commit index. That requires `commit` to be
   * higher than `commitSent`. The leader must also have sent entries beyond `commitSent`, because a member
   * can commit only entries that it has.
   */
  canLearnCommit(commit: LogIndex): boolean {
    return commit > this.commitSent && this.commitSent < Position.before(this.next)
  }

  commitIndexSent(commit: LogIndex): void {
    this.commitSent = commit
  }

  /** Records that the member acknowledged `index`. Returns false if `match` was already that high. */
  matched(index: LogIndex): boolean {
    if (index <= this.match) return false
    this.match = index
    this.next = Position.larger(this.next, Position.after(index))
    this.resume()
    return true
  }

  /**
   * Records that the member rejected an append whose previous index was `rejectedIndex`. `hint` is the last
   * index at which the two logs might match. Returns false if the rejection is stale: the member has since
   * acknowledged `rejectedIndex`, or the rejected append was not the latest probe.
   */
  rejected(rejectedIndex: LogIndex, hint: LogIndex): boolean {
    const afterMatch = Position.after(this.match)
    if (this.currentFlow._tag === "Replicate") {
      if (rejectedIndex <= this.match) return false
      this.next = afterMatch
      this.lowerCommitSent()
      return true
    }
    if (Position.before(this.next) !== rejectedIndex) return false
    const next = Position.larger(Position.smaller(rejectedIndex, Position.after(hint)), afterMatch)
    if (next !== this.next && this.currentFlow._tag === "Probe") this.currentFlow = newProbe()
    this.next = next
    this.lowerCommitSent()
    this.resume()
    return true
  }

  /** Allows another append, because the member has responded. */
  resume(): void {
    if (this.currentFlow._tag !== "Snapshot") this.currentFlow.isPaused = false
  }

  private pause(): void {
    if (this.currentFlow._tag !== "Snapshot") this.currentFlow.isPaused = true
  }

  private lowerCommitSent(): void {
    this.commitSent = Position.smaller(this.commitSent, Position.before(this.next))
  }
}
