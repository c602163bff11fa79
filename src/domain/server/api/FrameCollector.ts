/**
 * Collects the bytes of one connection until its next frame is complete (SPEC §7). A frame consists of a
 * length in LEB128, followed by that many bytes.
 *
 * The RPC parser would copy an incomplete frame into its own buffer, which never shrinks. So this collector
 * keeps incomplete frames, and passes only whole frames to the parser. No byte is lost, duplicated or
 * reordered. Proof: `FrameCollector.test.ts`.
 */

/**
 * The maximum size of the header, which encodes the frame's length. A longer header would describe a frame
 * that exceeds every limit.
 */
const headerBytesMax = 6

const none = new Uint8Array(0)

/** Returns the size of the frame at `from`, header included, or `undefined` if the header is incomplete. */
export function frameBytesOf(bytes: Uint8Array, from: number): number | undefined {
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

/**
 * An empty frame announces a direct message, so it counts as a part of the next frame. A node inserts pings
 * between frames, and must not separate the two.
 */
function messageBytesOf(bytes: Uint8Array, from: number): number | undefined {
  if (bytes[from] !== 0) return frameBytesOf(bytes, from)
  const next = frameBytesOf(bytes, from + 1)
  return next === undefined ? undefined : 1 + next
}

/** Whole frames in one array, or the pieces of one frame. */
export type Frames = Uint8Array | ReadonlyArray<Uint8Array>

/** A mutable buffer for the incomplete frame of one connection. */
export class FrameCollector {
  /** The bytes of the next frame that have arrived so far. */
  private pieces: Array<Uint8Array> = []
  private collectedBytes = 0
  private neededBytes: number | undefined

  /**
   * The full size of the incomplete frame, including its header. It is 0 until a whole header has arrived.
   */
  get frameBytes(): number {
    return this.neededBytes ?? 0
  }

  /** Adds a chunk. Returns one byte array that holds all the frames that are now complete. */
  add(chunk: Uint8Array): Uint8Array {
    if (this.collectedBytes === 0) return this.split(chunk)
    this.pieces.push(chunk)
    this.collectedBytes += chunk.length
    // The frame's size is unknown until its header is complete. A header is short, so `join` copies little.
    if (this.neededBytes === undefined) this.neededBytes = messageBytesOf(this.join(), 0)
    if (this.neededBytes === undefined || this.collectedBytes < this.neededBytes) return none
    return this.split(this.takeRest())
  }

  /** Like `add`, but returns a frame that spans several chunks as a list of its pieces, without a copy. */
  addUnjoined(chunk: Uint8Array): Array<Frames> {
    const missingBytes = (this.neededBytes ?? Number.POSITIVE_INFINITY) - this.collectedBytes
    if (chunk.length < missingBytes) return [this.add(chunk)]
    const pieces = [...this.pieces, chunk.subarray(0, missingBytes)]
    this.forget()
    return [pieces, this.add(chunk.subarray(missingBytes))]
  }

  /** Returns the bytes of the incomplete frame, and forgets them. */
  takeRest(): Uint8Array {
    const rest = this.collectedBytes === 0 ? none : this.join()
    this.forget()
    return rest
  }

  private forget(): void {
    this.pieces = []
    this.collectedBytes = 0
    this.neededBytes = undefined
  }

  private split(bytes: Uint8Array): Uint8Array {
    let end = 0
    let next = messageBytesOf(bytes, 0)
    while (next !== undefined && end + next <= bytes.length) {
      end += next
      next = messageBytesOf(bytes, end)
    }
    if (end === bytes.length) return bytes
    // Copy the incomplete frame. A view would keep the chunk's whole buffer in memory.
    this.pieces = [bytes.slice(end)]
    this.collectedBytes = bytes.length - end
    this.neededBytes = next
    return end === 0 ? none : bytes.subarray(0, end)
  }

  private join(): Uint8Array {
    if (this.pieces.length > 1) this.pieces = [Buffer.concat(this.pieces, this.collectedBytes)]
    return this.pieces[0]!
  }
}
