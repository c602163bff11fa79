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
