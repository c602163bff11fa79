/**
 * Reads a message that lies in several network chunks, so that the chunks need not be joined first.
 *
 * Proof: `test/domain/server/api/RangeFrame.test.ts`.
 */
import { invariant } from "../../Invariant.ts"
import { asBuffer } from "./ByteReader.ts"
import { heapBytesMax } from "./UnpooledBytes.ts"

/** Mutable. */
export class PieceReader {
  remaining: number
  private readonly pieces: ReadonlyArray<Buffer>
  private index = 0
  private offset = 0

  constructor(pieces: ReadonlyArray<Uint8Array>) {
    this.pieces = pieces.map(asBuffer)
    this.remaining = pieces.reduce((sum, { length }) => sum + length, 0)
  }

  /** Fills `target` with the next bytes, and returns it. That many bytes must remain. */
  fill(target: Buffer): Buffer {
    invariant(target.length <= this.remaining, "a read stays within its message")
    this.remaining -= target.length
    for (let at = 0; at < target.length; ) {
      const piece = this.pieces[this.index]!
      const until = Math.min(piece.length, this.offset + target.length - at)
      // `copy` would first move a small array out of V8's heap.
      if (target.length > heapBytesMax) at += piece.copy(target, at, this.offset, until)
      else for (let from = this.offset; from < until; from++) target[at++] = piece[from]!
      this.offset = until === piece.length ? 0 : until
      if (until === piece.length) this.index += 1
    }
    return target
  }
}
