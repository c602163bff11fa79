/**
 * Measures how long the node's only thread was stalled. A stall is caused by a long computation, or by the
 * process getting no CPU time. The engine subtracts stalls from the duration of a write to the Raft log, so
 * that a stall is not blamed on the disk.
 *
 * A timer that fires late reveals a stall. Times are milliseconds of a monotonic clock. Proof:
 * `EventLoopStalls.test.ts`.
 */
import { LogThrottle } from "./LogThrottle.ts"

/** The shortest stall that is reported. A stall this long is noticeable to clients. */
export const reportedMillisMin = 500

/** Measures the stalls of the node's thread. Mutable: each engine has its own instance. */
export class EventLoopStalls {
  private readonly intervalMillis: number
  private readonly pace = new LogThrottle()
  private dueAt: number
  private heldMillis = 0

  /** The timer starts at `startedAt` and fires every `intervalMillis`. */
  constructor({
    intervalMillis,
    startedAt
  }: {
    readonly intervalMillis: number
    readonly startedAt: number
  }) {
    this.intervalMillis = intervalMillis
    this.dueAt = startedAt + intervalMillis
  }

  /**
   * Records that the timer fired. If a stall should be reported now, returns its length, and how many stalls
   * went unreported since the last report.
   */
  fired(at: number): { readonly millis: number; readonly unreportedCount: number } | undefined {
    const millis = this.lateAt(at)
    this.heldMillis += millis
    this.dueAt = at + this.intervalMillis
    if (millis < reportedMillisMin) return undefined
    const unreportedCount = this.pace.toReport(at)
    return unreportedCount === undefined ? undefined : { millis, unreportedCount }
  }

  /** Records that the timer was paused, so that the next tick does not count as late. */
  stopped(): void {
    this.dueAt = Number.POSITIVE_INFINITY
  }

  /**
   * Returns the total length of all stalls until `at`, including a stall that the timer has yet to notice.
   */
  totalAt(at: number): number {
    return this.heldMillis + this.lateAt(at)
  }

  private lateAt(at: number): number {
    return Math.max(0, at - this.dueAt)
  }
}
