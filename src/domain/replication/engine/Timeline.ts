/**
 * Measures how long a batch of writes spends in each phase on the leader: queue, sync, commit, apply, answer.
 *
 * A batch is in exactly one phase at any moment, so the phases add up to the total. All times are
 * milliseconds of one monotonic clock. Proof: `test/domain/replication/engine/Timeline.test.ts`.
 */

export type Phase = "queue" | "sync" | "commit" | "apply" | "answer"

/** The time spent in each phase, in whole milliseconds. The five phases add up to `totalMillis` exactly. */
export type PhaseMillis = Readonly<Record<`${Phase | "total"}Millis`, number>>

/** The mutable timeline of one batch. The coordinator creates the timeline, and the engine advances it. */
export class Timeline {
  private current: Phase = "queue"
  private enteredAt = 0
  /** The time spent in each finished phase. Queue time is not stored, because it differs per request. */
  private readonly millis = { sync: 0, commit: 0, apply: 0, answer: 0 }
  private isEnded = false

  get phase(): Phase {
    return this.current
  }

  /**
   * Starts a phase. The call is ignored if the batch has already been answered or has failed. Such a late
   * call can happen, because the entry of a failed batch might still be in the log.
   */
  enter(phase: Exclude<Phase, "queue">, at: number): void {
    if (this.isAnswered) return
    if (this.current !== "queue") this.millis[this.current] += at - this.enteredAt
    this.current = phase
    this.enteredAt = at
  }

  /** Marks the batch as failed. The timeline stays in its current phase. */
  fail(): void {
    this.isEnded = true
  }

  get isAnswered(): boolean {
    return this.isEnded || this.current === "answer"
  }

  /**
   * Moves at most `millis` from the commit phase to `phase`. Use this for time that the leader spent on its
   * own work, rather than on waiting for its followers.
   */
  moveFromCommit(phase: "sync" | "apply", millis: number): void {
    const movedMillis = Math.min(millis, this.millis.commit)
    this.millis.commit -= movedMillis
    this.millis[phase] += movedMillis
  }

  /**
   * Returns how long one request of this batch spent in each phase. The request's queue time is its total
   * time minus the time of the other four phases.
   */
  millisOf({ startedAt, endedAt }: Interval): PhaseMillis {
    const millis = { ...this.millis }
    if (this.current !== "queue") millis[this.current] += endedAt - this.enteredAt
    // Round the running sums, not each phase separately, so that the phases add up to the total exactly.
    const totalMillis = Math.round(endedAt - startedAt)
    const rounded = (sum: number) => Math.min(totalMillis, Math.round(sum))
    const fromAnswer = rounded(millis.answer)
    const fromApply = rounded(millis.answer + millis.apply)
    const fromCommit = rounded(millis.answer + millis.apply + millis.commit)
    const fromSync = rounded(millis.answer + millis.apply + millis.commit + millis.sync)
    return {
      totalMillis,
      queueMillis: totalMillis - fromSync,
      syncMillis: fromSync - fromCommit,
      commitMillis: fromCommit - fromApply,
      applyMillis: fromApply - fromAnswer,
      answerMillis: fromAnswer
    }
  }
}

interface Interval {
  readonly startedAt: number
  readonly endedAt: number
}
