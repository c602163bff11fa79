/**
 * Tells a KEK that was wiped from zeros that were given on purpose (SPEC §4).
 *
 * The record holds only places in memory, never their content. Node cuts small buffers from one shared pool,
 * so a place is a buffer and an offset. Proof: `test/layers/encryption/ZeroKek.test.ts`.
 */

/** Why a KEK is all zeros. `wiped` means that the same bytes were seen nonzero. */
export type Zeros = "given" | "wiped"

const keyOffsets = new WeakMap<ArrayBufferLike, Set<number>>()

/** Records that these bytes have held a key. */
export function mark({ buffer, byteOffset }: Uint8Array): void {
  keyOffsets.set(buffer, (keyOffsets.get(buffer) ?? new Set<number>()).add(byteOffset))
}

/** Says why these bytes are all zeros. If they are not, marks them, and returns `undefined`. */
export function observe(bytes: Uint8Array): Zeros | undefined {
  if (bytes.some((byte) => byte !== 0)) return void mark(bytes)
  return keyOffsets.get(bytes.buffer)?.has(bytes.byteOffset) === true ? "wiped" : "given"
}
