/**
 * Decides whether a transfer keeps the rate of the slowest supported link (SPEC §9).
 *
 * Each byte earns the time that it takes on that link. A transfer cannot save up more than its grace period,
 * so one that stops is late within that period. Proof: `test/layers/server/rpc/SlowLinks.test.ts`.
 */
import * as Limits from "../../../domain/Limits.ts"

/** The time that a transfer has left. Mutable. */
export class LinkPace {
  private readonly graceMillis: number
  private dueAt: number

  constructor(graceMillis: number, now: number) {
    this.graceMillis = graceMillis
    this.dueAt = now + graceMillis
  }

  /** Grants a whole grace period from `at`, unless the transfer already has more time. */
  restart(at: number): void {
    this.dueAt = Math.max(this.dueAt, at + this.graceMillis)
  }

  add(bytes: number, now: number): void {
    this.dueAt = Math.min(this.dueAt + bytes / Limits.linkBytesPerMilliMin, now + this.graceMillis)
  }

  isLate(now: number): boolean {
    return now >= this.dueAt
  }
}
