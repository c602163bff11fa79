/**
 * One direction of a proxied connection: buffers what has arrived, and decides when it may be forwarded.
 *
 * It uses no socket and no clock: times are inputs, in milliseconds. Bytes are never reordered, and a stream
 * never continues after lost bytes. Proof: `test/nemesis/Flow.test.ts`.
 */

/** How one direction of a link treats its traffic. */
export type Traffic =
  | { readonly _tag: "Pass" }
  /** A black hole that buffers everything, including the sender's close. */
  | { readonly _tag: "Hold" }
  /** A black hole that discards. A connection that lost anything is reset when the black hole ends. */
  | { readonly _tag: "Drop" }
  /** Each chunk waits for `millis`, plus up to `jitterMillis`. */
  | { readonly _tag: "Delay"; readonly millis: number; readonly jitterMillis: number }
  | { readonly _tag: "Slow"; readonly bytesPerSecond: number }

/** The next action for the connection to perform. */
export type Step =
  | { readonly _tag: "Open" }
  | { readonly _tag: "Send"; readonly bytes: Uint8Array }
  | { readonly _tag: "Close"; readonly how: "end" | "reset" }
  | { readonly _tag: "Wait"; readonly millis: number }
  | { readonly _tag: "Idle" }

interface Item {
  readonly content: Exclude<Step, { readonly _tag: "Wait" | "Idle" }>
  readonly arrivedAt: number
  /** The fraction of the jitter that applies to this item, in [0, 1). */
  readonly jitter: number
}

const idle: Step = { _tag: "Idle" }
/** A slow link sends this many milliseconds' worth of bytes at a time. */
const portionMillis = 20

/** Mutable. */
export class Flow {
  /** The number of buffered bytes. */
  bytes = 0
  /** The number of bytes that a black hole has discarded. */
  bytesLost = 0
  /** Something was discarded, so nothing after it may be delivered. */
  private isTorn = false
  private isOver = false
  private items: Array<Item> = []
  /** The time at which a slow link finishes sending the previous portion. */
  private freeAt = 0

  push(content: Item["content"], at: { readonly now: number; readonly jitter: number }): void {
    if (this.isOver) return
    if (content._tag === "Send") this.bytes += content.bytes.length
    this.items.push({ content, arrivedAt: at.now, jitter: at.jitter })
  }

  /** Discards the buffer. The flow accepts and delivers nothing after this. */
  finish(): void {
    this.isOver = true
    this.discard()
  }

  /** Returns the next step, and removes from the buffer whatever that step delivers. */
  next(traffic: Traffic, now: number): Step {
    if (this.isOver || traffic._tag === "Hold") return idle
    if (traffic._tag === "Drop") {
      this.isTorn ||= this.items.length > 0
      this.bytesLost += this.bytes
      this.discard()
      return idle
    }
    if (this.isTorn) {
      this.finish()
      return { _tag: "Close", how: "reset" }
    }
    const [head] = this.items
    if (head === undefined) return idle
    const millis = this.leavesAt(head, traffic) - now
    return millis > 0 ? { _tag: "Wait", millis } : this.take(head, traffic, now)
  }

  private leavesAt({ arrivedAt, jitter }: Item, traffic: Traffic): number {
    if (traffic._tag === "Delay") return arrivedAt + traffic.millis + jitter * traffic.jitterMillis
    return traffic._tag === "Slow" ? this.freeAt : -Infinity
  }

  private take({ content, ...rest }: Item, traffic: Traffic, now: number): Step {
    this.items.shift()
    if (content._tag === "Close" && content.how === "reset") this.finish()
    if (content._tag !== "Send") return content
    const { bytes } = content
    const rate = traffic._tag === "Slow" ? traffic.bytesPerSecond / 1_000 : Infinity
    const count = Math.max(1, Math.floor(Math.min(bytes.length, rate * portionMillis)))
    this.bytes -= count
    this.freeAt = now + count / rate
    if (count === bytes.length) return content
    this.items.unshift({ content: { _tag: "Send", bytes: bytes.subarray(count) }, ...rest })
    return { _tag: "Send", bytes: bytes.subarray(0, count) }
  }

  private discard(): void {
    this.items = []
    this.bytes = 0
  }
}
