/**
 * Decides which slow log writes are reported, and counts the others.
 *
 * A slow disk is slow thousands of times, and logging each write would slow the node further.
 * Proof: `test/domain/telemetry/SlowWrites.test.ts`.
 */
import { Pace } from "./Pace.ts"

/** A disk that takes longer for one sync is failing or overloaded. */
export const slowMillisMin = 500

/** Mutable: one per log. */
export class SlowWrites {
  private readonly pace = new Pace()

  /**
   * Call this for every write, with milliseconds of a monotonic clock. Returns `undefined` if the write must
   * not be reported, and otherwise the number of slow writes left out since the last report.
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
