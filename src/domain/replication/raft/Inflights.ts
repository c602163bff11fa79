/**
 * The window of appends that were sent to one member and not yet acknowledged.
 *
 * At most `messagesMax` appends are in flight, and no append is added once their total size reaches
 * `bytesMax`. The last append that was added can take the total above `bytesMax`.
 * Proof: `Progress.test.ts`.
 */
import type { LogIndex } from "../../Ids.ts"
import { invariant } from "../../Invariant.ts"

/** Limits on the appends in flight to one member. */
export interface InflightLimits {
  readonly messagesMax: number
  readonly bytesMax: number
}

interface Inflight {
  /** The log index of the last entry in the message. */
  readonly last: LogIndex
  /** The total size of the message's entries. */
  readonly bytes: number
}

/** The appends in flight, ordered by index, oldest first. */
export class Inflights {
  private window: Array<Inflight> = []
  private bytes = 0
  private readonly limits: InflightLimits

  constructor(limits: InflightLimits) {
    this.limits = limits
  }

  get count(): number {
    return this.window.length
  }

  get isFull(): boolean {
    return this.window.length >= this.limits.messagesMax || this.bytes >= this.limits.bytesMax
  }

  add(last: LogIndex, bytes: number): void {
    invariant(!this.isFull, "an append is sent only while the in-flight window has room")
    this.window.push({ last, bytes })
    this.bytes += bytes
  }

  /** Frees every message that ends at or before the acknowledged `index`. Returns their size. */
  freeThrough(index: LogIndex): number {
    const before = this.bytes
    let count = 0
    for (const inflight of this.window) {
      if (inflight.last > index) break
      this.bytes -= inflight.bytes
      count++
    }
    if (count > 0) this.window = this.window.slice(count)
    return before - this.bytes
  }
}
