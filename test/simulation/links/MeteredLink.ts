/** One direction of a simulated link with a rate, behind the shipped send queue. */
import * as PeerMessages from "../../../src/domain/replication/peer/PeerMessages.ts"
import { SendQueue, type SendQueueLimits } from "../../../src/domain/replication/peer/SendQueue.ts"
import type { Message } from "../../../src/domain/replication/raft/Message.ts"
import type { Sim } from "../Sim.ts"

export interface LinkLimits extends SendQueueLimits {
  readonly bytesPerMilli: number
  /** The time that a frame takes after its last byte has left. */
  readonly delayMillis: number
  /** The size of the socket's buffers. A message in them can be neither dropped nor replaced. */
  readonly bufferBytes: number
}

/** `life` is the life of the sender in which it sent the message. */
type Arrive = (message: Message, life: number) => void

export class MeteredLink {
  readonly queue: SendQueue
  /** The size of all messages that have arrived. */
  carriedBytes = 0
  private bufferedBytes = 0
  private idleAtMillis = 0
  private life = 0
  private readonly sim: Sim
  private readonly limits: LinkLimits
  private readonly arrive: Arrive

  constructor(sim: Sim, limits: LinkLimits, arrive: Arrive) {
    this.sim = sim
    this.limits = limits
    this.arrive = arrive
    this.queue = new SendQueue(limits)
  }

  send(message: Message, life: number): void {
    if (life !== this.life) this.queue.clear()
    this.life = life
    this.queue.add(message)
    this.flush()
  }

  private flush(): void {
    const { life, limits, queue, sim } = this
    while (!queue.isEmpty && this.bufferedBytes < limits.bufferBytes) {
      const messages = queue.takeFrame()
      const bytes = messages.reduce((sum, message) => sum + PeerMessages.bytesOf(message), 0)
      const nowMillis = sim.currentTimeMillisUnsafe()
      this.bufferedBytes += bytes
      this.idleAtMillis = Math.max(nowMillis, this.idleAtMillis) + bytes / limits.bytesPerMilli
      sim.after(this.idleAtMillis + limits.delayMillis - nowMillis, () => {
        this.bufferedBytes -= bytes
        this.carriedBytes += bytes
        for (const message of messages) this.arrive(message, life)
        this.flush()
      })
    }
  }
}
