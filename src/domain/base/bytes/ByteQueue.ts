/**
 * A byte queue. Bytes arrive in pieces of any size, and the reader removes as many bytes as it needs.
 *
 * The sender controls the size of the pieces. If every piece were stored separately, a frame sent byte by
 * byte would use hundreds of times its size in memory. So the queue merges small pieces and drops empty
 * pieces, which keeps its memory use close to the number of queued bytes.
 *
 * The queue never overwrites bytes that it has returned. A read copies bytes only if they span several
 * pieces.
 * Proof: `ByteQueue.test.ts`.
 */
import { asBuffer } from "./ByteReader.ts"

/**
 * A piece below this size is copied into a shared block, unless the queue is empty when the piece arrives.
 */
const smallBytes = 1024
/** Small pieces are gathered in blocks of this size. */
const blockBytes = 16 * 1024

/** The buffered bytes of one stream. Mutable. */
export class ByteQueue {
  private readonly pieces: Array<Buffer> = []
  /** The block that is being filled. Its first `blockUsed` bytes are in use. */
  private block: Buffer | undefined = undefined
  private blockUsed = 0
  private bytes = 0

  /** The number of queued bytes. */
  get length(): number {
    return this.bytes
  }

  /** The number of buffers that hold the bytes. It stays small even if the bytes arrive in tiny pieces. */
  get pieceCount(): number {
    return this.pieces.length
  }

  push(bytes: Uint8Array): void {
    if (bytes.length === 0) return
    this.bytes += bytes.length
    const isGathered = this.pieces.length > 0 && bytes.length < smallBytes
    if (isGathered) this.gather(bytes)
    else this.pieces.push(asBuffer(bytes))
  }

  /** Returns the first `count` bytes without removing them. The queue must hold that many. */
  peek(count: number): Buffer {
    const first = this.pieces[0]
    if (first === undefined || first.length >= count) return (first ?? none).subarray(0, count)
    return this.concatenate(count)
  }

  /** Removes and returns the first `count` bytes. The queue must hold that many. */
  take(count: number): Buffer {
    const bytes = this.peek(count)
    let remaining = count
    let wholePieces = 0
    while (remaining > 0 && this.pieces[wholePieces]!.length <= remaining)
      remaining -= this.pieces[wholePieces++]!.length
    this.pieces.splice(0, wholePieces)
    if (remaining > 0) this.pieces[0] = this.pieces[0]!.subarray(remaining)
    this.bytes -= count
    return bytes
  }

  /**
   * Copies a small piece into the current block. If the last queued piece ends where the copy begins, the two
   * are merged. If not, the copy is queued as a new piece.
   */
  private gather(bytes: Uint8Array): void {
    let { block } = this
    if (block === undefined || block.length - this.blockUsed < bytes.length) {
      block = Buffer.allocUnsafeSlow(blockBytes)
      this.block = block
      this.blockUsed = 0
    }
    const from = this.blockUsed
    block.set(bytes, from)
    this.blockUsed += bytes.length
    const last = this.pieces.at(-1)!
    const isAdjacent = last.buffer === block.buffer && last.byteOffset + last.length === from
    if (isAdjacent)
      this.pieces[this.pieces.length - 1] = block.subarray(last.byteOffset, this.blockUsed)
    else this.pieces.push(block.subarray(from, this.blockUsed))
  }

  /**
   * Copies the first `count` bytes into one buffer. The rest of the queue can be large, and is not copied.
   */
  private concatenate(count: number): Buffer {
    const bytes = Buffer.allocUnsafe(count)
    let offset = 0
    for (const piece of this.pieces) {
      offset += piece.copy(bytes, offset)
      if (offset === count) break
    }
    return bytes
  }
}

const none = Buffer.alloc(0)
