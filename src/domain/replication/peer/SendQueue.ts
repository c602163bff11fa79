/**
 * The bounded queue of messages for one peer. The queue keeps the messages in order and groups them into
 * frames (SPEC §9).
 *
 * A slow or dead peer must not make memory grow. Messages that do not fit are dropped, and Raft resends them
 * if necessary. One dropped append makes Raft resend all later appends, so the queue always has room for the
 * entries that Raft keeps in flight. Proof: `SendQueue.test.ts`, `test/simulation/links/NarrowLink.test.ts`.
 */
import type { Message } from "../raft/Message.ts"
import * as PeerMessages from "./PeerMessages.ts"

export interface SendQueueLimits {
  readonly countMax: number
  readonly bytesMax: number
  /** The size limit of a frame. A message that exceeds the limit gets a frame of its own. */
  readonly frameBytesMax: number
}

/** The most messages that one frame can hold, because their count is encoded in 16 bits. */
const frameCountMax = 0xffff

/**
 * Returns how many bytes of entries Raft may keep in flight to a peer whose queue has the limit `bytesMax`.
 * The last quarter is for headers and for the messages without entries.
 */
export const windowBytesOf = (bytesMax: number): number => Math.ceil(0.75 * bytesMax)

/** A mutable queue of the messages that wait to be sent to one peer. */
export class SendQueue {
  private readonly limits: SendQueueLimits
  private messages: Array<Message> = []
  private waitingBytes = 0
  private droppedCount = 0
  /** The position of the newest heartbeat in `messages`. It is negative if no heartbeat waits. */
  private heartbeatAt = -1

  constructor(limits: SendQueueLimits) {
    this.limits = limits
  }

  get isEmpty(): boolean {
    return this.messages.length === 0
  }

  get bytes(): number {
    return this.waitingBytes
  }

  /** The number of messages dropped so far. */
  get dropped(): number {
    return this.droppedCount
  }

  /**
   * Queues the message, or drops it if the queue is full. As in Raft's window, the last message may take the
   * total over `bytesMax`. That window also limits the number of appends with entries, so `countMax` does not
   * apply to them.
   *
   * A heartbeat replaces a waiting heartbeat of its term, because it says all that the older one says. Busy
   * readers would otherwise fill a slow link with heartbeats.
   */
  add(message: Message): void {
    const { heartbeatAt, limits, messages } = this
    const older = heartbeatAt < 0 ? undefined : messages[heartbeatAt]
    if (
      message._tag === "Heartbeat" &&
      older?._tag === "Heartbeat" &&
      older.term === message.term
    ) {
      messages[heartbeatAt] = message
      return
    }
    const hasEntries = message._tag === "Append" && message.entries.length > 0
    if (
      this.waitingBytes >= limits.bytesMax ||
      (messages.length >= limits.countMax && !hasEntries)
    ) {
      this.droppedCount += 1
      return
    }
    if (message._tag === "Heartbeat") this.heartbeatAt = messages.length
    messages.push(message)
    this.waitingBytes += PeerMessages.bytesOf(message)
  }

  /** Removes and returns as many of the oldest messages as fit into one frame. */
  takeFrame(): ReadonlyArray<Message> {
    let bytes = 0
    let count = 0
    for (const message of this.messages) {
      const size = PeerMessages.bytesOf(message)
      const fits = count === 0 || bytes + size <= this.limits.frameBytesMax
      if (!fits || count === frameCountMax) break
      bytes += size
      count += 1
    }
    this.waitingBytes -= bytes
    this.heartbeatAt = Math.max(-1, this.heartbeatAt - count)
    return this.messages.splice(0, count)
  }

  /** Empties the queue, and counts its messages as dropped. */
  clear(): void {
    this.droppedCount += this.messages.length
    this.messages = []
    this.waitingBytes = 0
    this.heartbeatAt = -1
  }
}
