/**
 * How long a member waits before it dials a peer again. Proof: `Redial.test.ts`.
 *
 * The pause doubles after each failure, up to a maximum. The pause returns to the minimum in two cases:
 * - The attempt lasted longer than the maximum pause.
 * - The peer accepted this attempt, and did not accept the previous attempt.
 *
 * In the second case, a short-lived connection does not count as a failure. Such a connection is often
 * harmless, because a peer closes its connections when it learns the member list.
 */
import * as Backoff from "../../Backoff.ts"

interface Session {
  /** Was the connection accepted by the peer? */
  readonly isWelcomed: boolean
  readonly lastedMillis: number
}

export class Redial {
  private readonly pauses: Backoff.Pauses
  private failureCount = 0
  private wasWelcomed = false

  constructor(pauses: Backoff.Pauses) {
    this.pauses = pauses
  }

  /** Returns the pause in milliseconds. The caller adds jitter, so that nodes do not all dial at once. */
  pauseAfter({ isWelcomed, lastedMillis }: Session): number {
    const isFirstWelcome = isWelcomed && !this.wasWelcomed
    this.wasWelcomed = isWelcomed
    const shouldReset = isFirstWelcome || lastedMillis > this.pauses.max
    this.failureCount = shouldReset ? 0 : this.failureCount + 1
    return Backoff.millis(this.failureCount, this.pauses)
  }
}
