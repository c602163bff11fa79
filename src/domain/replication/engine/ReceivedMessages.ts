/**
 * Limits the memory used by messages from peers while they wait for the engine (SPEC §9).
 *
 * A member with a slow disk can receive entries faster than it writes them. A message that would exceed the
 * limit is dropped, and Raft sends its content again later.
 * Proof: `test/domain/replication/engine/ReceivedMessages.test.ts`.
 */
import * as Entry from "../raft/Entry.ts"
import type { Message } from "../raft/Message.ts"

/** A mutable counter of the bytes in one engine's inbox. */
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

  /** Frees the room of a message that the engine has taken from the inbox. */
  taken(message: Message): void {
    this.waitingBytes -= bytesOf(message)
  }
}

const bytesOf = (message: Message): number =>
  Entry.overheadBytes + (message._tag === "Append" ? Entry.totalBytesOf(message.entries) : 0)
