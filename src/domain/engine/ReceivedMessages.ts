/**
 * Limits the memory used by messages from peers while they wait for the engine (SPEC §9).
 *
 * A member with a slow disk receives more than it can write. A message that does not fit is dropped, and
 * Raft recovers from the loss.
 * Proof: `test/domain/engine/ReceivedMessages.test.ts`.
 */
import * as Entry from "../raft/Entry.ts"
import type { Message } from "../raft/Message.ts"

/** Mutable: one per engine. */
export class ReceivedMessages {
  private readonly bytesMax: number
  private waitingBytes = 0

  constructor(options: { readonly bytesMax: number }) {
    this.bytesMax = options.bytesMax
  }

  get bytes(): number {
    return this.waitingBytes
  }

  /** Reserves room for the message, or returns false if it does not fit. An empty inbox accepts any size. */
  letIn(message: Message): boolean {
    const bytes = bytesOf(message)
    if (this.waitingBytes > 0 && this.waitingBytes + bytes > this.bytesMax) return false
    this.waitingBytes += bytes
    return true
  }

  /** The message has left the inbox. */
  taken(message: Message): void {
    this.waitingBytes -= bytesOf(message)
  }
}

const bytesOf = (message: Message): number =>
  Entry.overheadBytes + (message._tag === "Append" ? Entry.totalBytesOf(message.entries) : 0)
