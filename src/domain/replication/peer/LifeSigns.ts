/**
 * Counts the arriving bytes of a leader's large frame as heartbeats, because the real heartbeats wait behind
 * that frame (SPEC §9).
 *
 * A sign of life is a heartbeat that the leader could have sent earlier in its term. It commits nothing and
 * confirms no read. Bytes that only trickle give no sign. Proof: `LifeSigns.test.ts`,
 * `test/layers/replication/peer/SlowLink.test.ts`.
 */
import * as Limits from "../../Limits.ts"
import type { Append, Heartbeat, Message } from "../raft/Message.ts"
import * as Position from "../raft/Position.ts"

/** The rate is averaged over about this many ticks, so a burst cannot pay for a long trickle. */
const averagedTicks = 10

/** The mutable state of one inbound connection. */
export class LifeSigns {
  private readonly tickMillis: number
  private sign: Heartbeat | undefined
  /** Starts as true, because the bytes of the handshake give no sign. */
  private hasFrameEnded = true
  private bytesRead = 0
  /** How far the arriving frame is ahead of the lowest rate. Negative if it is behind. */
  private aheadBytes = 0

  /** A large frame can be a connection's first, so the sign of the peer's `previous` one stays. */
  constructor(tickMillis: number, previous?: LifeSigns) {
    this.tickMillis = tickMillis
    this.sign = previous?.sign
  }

  /** Notes the messages of a complete frame. */
  received(messages: ReadonlyArray<Message>): void {
    this.hasFrameEnded = true
    const last = messages.findLast(isOfLeader)
    if (last === undefined || last.term === this.sign?.term) return
    const { from, term, to } = last
    this.sign = { _tag: "Heartbeat", from, to, term, commit: Position.noIndex, readPosition: 0 }
  }

  /** Returns the sign of life for the tick that has ended, if any. `bytesRead` is the connection's total. */
  tick({
    bytesRead,
    peerCount
  }: {
    readonly bytesRead: number
    readonly peerCount: number
  }): Heartbeat | undefined {
    const bytes = bytesRead - this.bytesRead
    // All followers share the leader's link, and so do its clients and snapshots.
    const dueBytes = (Limits.linkBytesPerMilliMin * this.tickMillis) / (2 * peerCount)
    const aheadBytes = this.hasFrameEnded ? 0 : this.aheadBytes + bytes - dueBytes
    this.aheadBytes = Math.min(aheadBytes, averagedTicks * dueBytes)
    this.bytesRead = bytesRead
    this.hasFrameEnded = false
    return bytes > 0 && aheadBytes > 0 ? this.sign : undefined
  }
}

const isOfLeader = (message: Message): message is Append | Heartbeat =>
  message._tag === "Append" || message._tag === "Heartbeat"
