/**
 * Tracks whether the sweep deletes keys faster than they expire (SPEC §28).
 *
 * The age of the oldest key cannot show that, because it also grows during a healthy sweep of keys with one
 * deadline. Proof: `Backlog.test.ts`.
 */

export const stallMillis = 300_000
/** A larger growth is forgotten, so that the sweep soon gives way again after a burst of deadlines. */
const growthMax = 65_536

/** Lasts from the first due key until none is left. Mutable. */
export class Backlog {
  /** How many more keys are due than at the backlog's lowest level. */
  private growth = 0
  private gainedAtMillis: number

  constructor(nowMillis: number) {
    this.gainedAtMillis = nowMillis
  }

  get isGrowing(): boolean {
    return this.growth > 0
  }

  /** Whether further due keys need not be counted. */
  get isSaturated(): boolean {
    return this.growth >= growthMax
  }

  add(dueCount: number): void {
    this.growth += dueCount
  }

  remove(deletedCount: number, nowMillis: number): void {
    if (deletedCount > this.growth) this.gainedAtMillis = nowMillis
    this.growth = Math.max(0, this.growth - deletedCount)
  }

  isStalled(nowMillis: number): boolean {
    return nowMillis - this.gainedAtMillis >= stallMillis
  }
}
