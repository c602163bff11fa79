/**
 * Copies bytes out of Node's buffer pool. A small `Buffer` is a view of a block of 64 KiB, and keeps that
 * whole block in memory.
 *
 * Proof: `test/layers/node/SharedMemory.test.ts`.
 */

/** Returns a copy that shares its memory with no other buffer. */
export function copyOf(bytes: Uint8Array): Buffer {
  const copy = Buffer.allocUnsafeSlow(bytes.length)
  copy.set(bytes)
  return copy
}

/** V8 keeps arrays up to this size on its heap, where they are cheap. */
export const heapBytesMax = 64
/** Limits the memory that a program retains by keeping one value of a page. */
const blockBytesMax = 64 * 1_024

/**
 * Allocates the values of a page. They share blocks, because a buffer for each would halve the rate. A block
 * holds nothing but these values. The caller must fill every one, because the memory is uninitialized.
 */
export function allocateAll(lengths: ReadonlyArray<number>): Array<Buffer> {
  let [block, usedBytes] = [new ArrayBuffer(0) as ArrayBufferLike, 0]
  return lengths.map((length, at) => {
    if (length <= heapBytesMax) return Buffer.allocUnsafeSlow(length)
    if (usedBytes === block.byteLength) {
      block = Buffer.allocUnsafeSlow(blockBytesFrom(lengths, at)).buffer
      usedBytes = 0
    }
    usedBytes += length
    return Buffer.from(block, usedBytes - length, length)
  })
}

function blockBytesFrom(lengths: ReadonlyArray<number>, first: number): number {
  let bytes = lengths[first]!
  for (let at = first + 1; at < lengths.length; at++) {
    const length = lengths[at]! > heapBytesMax ? lengths[at]! : 0
    if (bytes + length > blockBytesMax) break
    bytes += length
  }
  return bytes
}
