/**
 * Whether a member falls further behind the leader (SPEC §15). Only operators read the result.
 *
 * The trend compares bytes: a member that receives a few large entries, while the leader appends many small
 * entries, is catching up. Proof: `LagTrend.test.ts`.
 */
import type { LogIndex } from "../../Ids.ts"

/** The leader's clock and log at one moment. The two counts begin with its term. */
export interface Moment {
  readonly ticks: number
  readonly appendedBytes: number
  readonly lastIndex: LogIndex
}

/** A shorter lag is a burst, and a shorter period says little. The default tick makes this 5 s. */
export const periodTicks = 50

/** Periods begin and end at acknowledgements, so the result does not depend on the size of the appends. */
export class LagTrend {
  isGrowing = false
  private start: Moment | undefined = undefined
  private acknowledgedBytes = 0

  /** Records that the member has acknowledged `bytes` more, and now holds the log through `match`. */
  acknowledged(bytes: number, match: LogIndex, now: Moment): void {
    const { start } = this
    this.acknowledgedBytes += bytes
    const isBehind = start !== undefined && match < start.lastIndex
    if (isBehind && now.ticks - start.ticks < periodTicks) return
    this.isGrowing = isBehind && now.appendedBytes - start.appendedBytes > this.acknowledgedBytes
    this.start = now
    this.acknowledgedBytes = 0
  }
}
