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

/** Decides which stalls are reported. Mutable: all engines on one thread share an instance. */
export class StallReports {
  private readonly pace = new LogThrottle()
  private lastEndedAt = Number.NEGATIVE_INFINITY

  /** Like `LogThrottle.toReport`. A stall that overlaps the previous stall is that same stall. */
  toReport(endedAt: number, millis: number): number | undefined {
    const isKnown = endedAt - millis < this.lastEndedAt
    if (isKnown) return undefined
    this.lastEndedAt = endedAt
    return this.pace.toReport(endedAt)
  }
}

/** Measures the stalls of the node's thread. Mutable: each engine has its own instance. */
export class EventLoopStalls {
  private readonly intervalMillis: number
  private readonly reports: StallReports
  private dueAt: number
  private heldMillis = 0

  /** The timer starts at `startedAt` and fires every `intervalMillis`. */
  constructor({
    intervalMillis,
    reports = new StallReports(),
    startedAt
  }: {
    readonly intervalMillis: number
    readonly reports?: StallReports | undefined
    readonly startedAt: number
  }) {
    this.intervalMillis = intervalMillis
    this.reports = reports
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
    const unreportedCount = this.reports.toReport(at, millis)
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
