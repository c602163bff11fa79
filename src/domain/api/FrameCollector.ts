/**
 * Collects the bytes of one connection until its next frame is complete (SPEC §7). A frame is its length as
 * LEB128, and so many bytes.
 *
 * The RPC parser keeps the largest buffer that it ever needed. So it receives whole frames alone, which it
 * parses in place. What must never happen: bytes lost, doubled or reordered. Proof: `FrameCollector.test.ts`.
 */

/** No frame of this length fits: longer lengths are not read. */
const headerBytesMax = 6

const none = new Uint8Array(0)

/** Returns the bytes of the first frame with its header; `undefined` if the header is incomplete. */
function frameBytesOf(bytes: Uint8Array, from: number): number | undefined {
  let length = 0
  let scale = 1
  const until = Math.min(bytes.length, from + headerBytesMax)
  for (let at = from; at < until; at++) {
    const byte = bytes[at]!
    length += (byte & 0x7f) * scale
    if (byte < 0x80) return at - from + 1 + length
    scale *= 0x80
  }
  return until - from === headerBytesMax ? Number.POSITIVE_INFINITY : undefined
}

/** Mutable: one for each connection. */
export class FrameCollector {
  /** The beginning of the next frame. */
  private pieces: Array<Uint8Array> = []
  private collected = 0
  private needed: number | undefined

  /** Bytes of the incomplete frame with its header; 0 if there is none, or its header is incomplete. */
  get frameBytes(): number {
    return this.needed ?? 0
  }

  /** Returns all frames that are complete now, in one piece. */
  add(chunk: Uint8Array): Uint8Array {
    if (this.collected === 0) return this.split(chunk)
    this.pieces.push(chunk)
    this.collected += chunk.length
    // A header of a few bytes is complete after a few chunks, so this joins little.
    if (this.needed === undefined) this.needed = frameBytesOf(this.joined(), 0)
    if (this.needed === undefined || this.collected < this.needed) return none
    return this.split(this.takeRest())
  }

  /** Returns the bytes of the incomplete frame, and forgets them. */
  takeRest(): Uint8Array {
    const rest = this.collected === 0 ? none : this.joined()
    this.pieces = []
    this.collected = 0
    this.needed = undefined
    return rest
  }

  private split(bytes: Uint8Array): Uint8Array {
    let end = 0
    let next = frameBytesOf(bytes, 0)
    while (next !== undefined && end + next <= bytes.length) {
      end += next
      next = frameBytesOf(bytes, end)
    }
    if (end === bytes.length) return bytes
    // A copy: the chunk may be a small part of a large buffer.
    this.pieces = [bytes.slice(end)]
    this.collected = bytes.length - end
    this.needed = next
    return end === 0 ? none : bytes.subarray(0, end)
  }

  private joined(): Uint8Array {
    if (this.pieces.length > 1) this.pieces = [Buffer.concat(this.pieces, this.collected)]
    return this.pieces[0]!
  }
}
