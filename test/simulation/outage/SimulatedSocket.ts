/**
 * One end of a TCP connection in virtual time, with the members of `net.Socket` that Sealog uses.
 *
 * Bytes arrive in order, and none is lost. They wait while the link is cut or their reader is frozen, and
 * still arrive after their sender has closed its end.
 */
import { EventEmitter } from "node:events"
import type { Socket as NetSocket } from "node:net"
import type { Sim } from "../Sim.ts"
import type { SimProcessor } from "../SimProcessor.ts"

/** The longest time that bytes take over a working link. */
const delayMillisMax = 2
const retransmitMillis = 200

interface Link {
  readonly sim: Sim
  readonly isUp: () => boolean
}

export class SimulatedSocket extends EventEmitter {
  bytesRead = 0
  destroyed = false
  private readonly link: Link
  private readonly processor: SimProcessor
  private peer: SimulatedSocket = this
  /** What the peer has sent, and the link has not carried yet. */
  private readonly inTransit: Array<Uint8Array | "end"> = []
  private readonly received: Array<Uint8Array> = []

  private constructor(link: Link, processor: SimProcessor) {
    super()
    this.link = link
    this.processor = processor
  }

  /** Returns the two ends of a connection. Each end emits its events on its processor. */
  static pair(link: Link, [dialler, listener]: readonly [SimProcessor, SimProcessor]) {
    const [near, far] = [new SimulatedSocket(link, dialler), new SimulatedSocket(link, listener)]
    near.peer = far
    far.peer = near
    return [near, far] as const
  }

  get asNetSocket(): NetSocket {
    return this as unknown as NetSocket
  }

  get writable(): boolean {
    return !this.destroyed
  }

  pause(): void {}

  read(): Uint8Array | null {
    return this.received.shift() ?? null
  }

  write(bytes: Uint8Array): boolean {
    if (!this.destroyed) this.peer.carry(Buffer.from(bytes))
    return true
  }

  destroy(): void {
    if (this.destroyed) return
    this.destroyed = true
    this.peer.carry("end")
    this.processor.scheduleTask(() => this.emit("close", false))
  }

  /** `SocketWriter` starts a real timer here, which only the event `close` clears. */
  destroySoon(): void {
    this.destroy()
    this.emit("close", false)
  }

  private carry(segment: Uint8Array | "end"): void {
    if (this.inTransit.push(segment) === 1) this.transmit(false)
  }

  /** After a cut, the segments arrive one by one. So a request can run before its cancellation arrives. */
  private transmit(wasCut: boolean): void {
    const { isUp, sim } = this.link
    const arrive = () => {
      const segments = this.inTransit.splice(0, wasCut ? 1 : this.inTransit.length)
      if (this.inTransit.length > 0) this.transmit(wasCut)
      this.deliver(segments)
    }
    sim.after(sim.numbers.below(delayMillisMax + 1), () => {
      if (isUp()) this.processor.scheduleTask(arrive)
      else sim.after(retransmitMillis, () => this.transmit(true))
    })
  }

  private deliver(segments: ReadonlyArray<Uint8Array | "end">): void {
    if (this.destroyed) return
    for (const bytes of segments.filter((segment) => segment !== "end")) {
      this.received.push(bytes)
      this.bytesRead += bytes.length
    }
    this.emit("readable")
    if (segments.includes("end")) this.destroy()
  }
}
