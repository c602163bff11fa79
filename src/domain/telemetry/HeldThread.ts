/**
 * For how long the node's one thread did something else than it was asked for: long work, or a process
 * that was not given the processor. Whatever ends meanwhile is noticed late, and seems to have taken as
 * long.
 *
 * It is known by a timer that fires late. Times are in milliseconds of a monotonic clock. Proof:
 * `HeldThread.test.ts`.
 */
import { Pace } from "./Pace.ts"

/** Whoever asks something of the node meanwhile notices. */
export const reportedMillisMin = 500

/** Mutable: one per engine. */
export class HeldThread {
  private readonly intervalMillis: number
  private readonly pace = new Pace()
  private dueAt: number
  private heldMillis = 0

  /** A timer that fires every so many milliseconds begins now. */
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

  /** The timer has fired. If to be reported: by how much it was late, and how many before were not. */
  fired(at: number): { readonly millis: number; readonly unreportedCount: number } | undefined {
    const millis = this.lateAt(at)
    this.heldMillis += millis
    this.dueAt = at + this.intervalMillis
    if (millis < reportedMillisMin) return undefined
    const unreportedCount = this.pace.toReport(at)
    return unreportedCount === undefined ? undefined : { millis, unreportedCount }
  }

  /** The timer was stopped: it is not late when it next fires. */
  stopped(): void {
    this.dueAt = Number.POSITIVE_INFINITY
  }

  /** Since the beginning, also where the timer is still to fire. */
  totalAt(at: number): number {
    return this.heldMillis + this.lateAt(at)
  }

  private lateAt(at: number): number {
    return Math.max(0, at - this.dueAt)
  }
}
