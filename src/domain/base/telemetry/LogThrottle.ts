/**
 * Limits how often a frequent event is reported, and counts the occurrences that are left out.
 *
 * Proof: `test/domain/base/telemetry/SlowWrites.test.ts`.
 */

/** The default minimum time between two reports. */
export const reportMillisMin = 10_000

/** A mutable rate limiter. Use one instance for each kind of report. */
export class LogThrottle {
  private readonly intervalMillis: number
  private reportedAt = Number.NEGATIVE_INFINITY
  private unreportedCount = 0

  constructor(intervalMillis: number = reportMillisMin) {
    this.intervalMillis = intervalMillis
  }

  /**
   * Call this for each occurrence, with the time from a monotonic clock. If a report is due, returns how many
   * occurrences went unreported since the last report. If no report is due, returns `undefined`.
   */
  toReport(atMillis: number): number | undefined {
    if (atMillis - this.reportedAt < this.intervalMillis) {
      this.unreportedCount += 1
      return undefined
    }
    const { unreportedCount } = this
    this.reportedAt = atMillis
    this.unreportedCount = 0
    return unreportedCount
  }
}
