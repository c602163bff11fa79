/**
 * How long a member waits before it dials a peer again. Proof: `Redial.test.ts`.
 *
 * Twice as long after each failure. A connection that worked and was closed is dialled anew at once, because
 * a peer closes one when it learns who its members are; after a second one of that kind the waits grow again.
 */
interface Session {
  /** Was the connection accepted by the peer? */
  readonly isWelcomed: boolean
  readonly lastedMillis: number
}

export class Redial {
  private readonly min: number
  private readonly max: number
  private pauseMillis: number
  private wasWelcomed = false

  constructor({ max, min }: { readonly min: number; readonly max: number }) {
    this.min = min
    this.max = max
    this.pauseMillis = min
  }

  /** After this session; the caller shortens it by chance, so that not all dial at once. */
  pauseAfter({ isWelcomed, lastedMillis }: Session): number {
    const isNews = isWelcomed && !this.wasWelcomed
    this.wasWelcomed = isWelcomed
    const isFresh = isNews || lastedMillis > this.max
    this.pauseMillis = isFresh ? this.min : Math.min(this.max, 2 * this.pauseMillis)
    return this.pauseMillis
  }
}
