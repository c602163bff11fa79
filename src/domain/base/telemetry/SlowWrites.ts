/**
 * Decides which slow writes to the Raft log are reported, and counts the unreported ones.
 *
 * A slow disk causes thousands of slow writes, and reporting every one of them would slow the node further.
 * Proof: `test/domain/base/telemetry/SlowWrites.test.ts`.
 */
import { LogThrottle } from "./LogThrottle.ts"

/** A disk that takes this long for one sync is failing or overloaded. */
export const slowMillisMin = 500

/** A mutable rate limiter for reports of slow writes. Use one instance for each Raft log. */
export class SlowWrites {
  private readonly pace = new LogThrottle()

  /**
   * Call this for every write, with times from a monotonic clock. If a report is due, returns how many slow
   * writes went unreported since the last report. If no report is due, returns `undefined`.
   */
  toReport({
    endedAt,
    millis
  }: {
    readonly endedAt: number
    readonly millis: number
  }): number | undefined {
    return millis < slowMillisMin ? undefined : this.pace.toReport(endedAt)
  }
}
