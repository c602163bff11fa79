/**
 * Stops a member's election timer while slow disks can explain the silence of the others (SPEC §9).
 *
 * A leader sends no heartbeat while it writes, and a vote is written before it is answered. So a member waits
 * longer by the time of its own latest write, and by more after each further term without a leader. On fast
 * disks, the first two elections wait no longer than the time-out.
 * Proof: `test/domain/replication/engine/ElectionPatience.test.ts`,
 * `test/layers/replication/engine/SlowDisks.test.ts`.
 */
import type { Term } from "../../Ids.ts"
import { slowMillisMax } from "./DiskWait.ts"

/** The mutable state of one engine. */
export class ElectionPatience {
  private readonly tickMillis: number
  private term: Term | undefined = undefined
  /** The pause of the next term, if the present one ends without a leader. */
  private nextTermMillis = 0
  private termMillis = 0
  private writeMillis = 0
  /** The time of the latest write. It fades, because an idle member learns nothing new about its disk. */
  private recentMillis = 0

  constructor(tickMillis: number) {
    this.tickMillis = tickMillis
  }

  wrote(millis: number): void {
    this.writeMillis = millis
    this.recentMillis = millis
  }

  /** Call this for each heartbeat. The leader may then begin a write that this member does not share. */
  heardLeader(): void {
    this.writeMillis = Math.max(this.writeMillis, this.recentMillis)
  }

  /** Call this when the connection to the leader fails. No slow disk explains that. */
  lostLeader(): void {
    this.writeMillis = 0
  }

  observe(term: Term, hasLeader: boolean): void {
    const isNew = term !== (this.term ?? term)
    this.term = term
    if (hasLeader) {
      this.termMillis = 0
      this.nextTermMillis = 0
    } else if (isNew) {
      this.termMillis = this.nextTermMillis
      this.nextTermMillis = Math.min(this.nextTermMillis + slowMillisMax / 2, slowMillisMax)
    }
  }

  /** Call this for each tick. Returns whether the election timer counts it. */
  tick(): boolean {
    const isPaused = this.writeMillis > 0 || this.termMillis > 0
    this.writeMillis = Math.max(0, this.writeMillis - this.tickMillis)
    this.termMillis = Math.max(0, this.termMillis - this.tickMillis)
    this.recentMillis = Math.max(0, this.recentMillis - this.tickMillis / 10)
    return !isPaused
  }
}
