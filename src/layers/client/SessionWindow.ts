/**
 * Tracks the sequence numbers that one session has in use. A sequence number is "open" while its write waits
 * for an answer (SPEC §7).
 *
 * The open sequence numbers must stay within a window of 64 consecutive numbers. The reason is that a node
 * remembers only a session's most recent results. Without the window, newer writes could push out a result
 * that a retry of the oldest write still needs.
 * Proof: `test/layers/client/SessionWindow.test.ts`.
 */
import { invariant } from "../../domain/Invariant.ts"
import * as Limits from "../../domain/Limits.ts"
import type { SessionId, SessionSequence } from "../../domain/replication/log/Request.ts"

/** The window's size: half the number of results that a node remembers per session. */
export const openMax = Limits.sessionResultsMax / 2

/** A node also limits the bytes of results, so the window holds only this many writes that return values. */
export const largeMax = 4

/** The window of one open session. Mutable. */
export class SessionWindow {
  readonly sessionId: SessionId
  readonly openedAt: number
  private sequenceAtCheck = 0
  private lastSequence = 0
  /** Whether each sequence number in the window is open. The index is `sequence % openMax`. */
  private readonly open = new Array<boolean>(openMax).fill(false)
  /** The sequence numbers of the latest writes that return values, the newest first. */
  private large: ReadonlyArray<number> = []

  constructor(sessionId: SessionId, openedAt = 0) {
    this.openedAt = openedAt
    this.sessionId = sessionId
  }

  /**
   * Opens the next sequence number. Returns `undefined` if the window is full. Number N cannot be opened
   * while number N - 64 is still open. `sharing` multiplies `largeMax`, for results that have been small.
   */
  next(isLarge = false, sharing = 1): SessionSequence | undefined {
    const sequence = this.lastSequence + 1
    if (this.open[sequence % openMax] === true) return undefined
    if (isLarge) {
      if (this.isOpenThrough(this.large[sharing * largeMax - 1] ?? 0)) return undefined
      this.large = [sequence, ...this.large.slice(0, openMax - 1)]
    }
    this.open[sequence % openMax] = true
    this.lastSequence = sequence
    return { sessionId: this.sessionId, sequence }
  }

  /** Returns true if no sequence number is open, and none was opened since the previous check. */
  checkIdle(): boolean {
    const isUnused = this.sequenceAtCheck === this.lastSequence
    this.sequenceAtCheck = this.lastSequence
    return isUnused && !this.open.includes(true)
  }

  /** Closes a sequence number whose write was answered or will not be retried. */
  close({ sequence }: SessionSequence): void {
    invariant(this.open[sequence % openMax] === true, "only an open sequence is closed")
    this.open[sequence % openMax] = false
  }

  /** Whether `sequence` or a lower number is open. */
  private isOpenThrough(sequence: number): boolean {
    for (let at = sequence; at > Math.max(0, this.lastSequence - openMax); at--)
      if (this.open[at % openMax] === true) return true
    return false
  }
}
