/**
 * A cache of decrypted nodes, with a limit on its memory (SPEC §8).
 *
 * The cache has two halves. A node that is used moves to the young half. When the young half is full, it
 * replaces the old half. Proof: `NodeCache.test.ts`.
 */

/** The approximate memory that a cached node takes besides its bytes. */
const overheadBytes = 256

/** Mutable. */
export class NodeCache {
  bytesMax: number
  private young = new Map<number, Buffer>()
  private old = new Map<number, Buffer>()
  private youngBytes = 0

  constructor(bytesMax: number) {
    this.bytesMax = bytesMax
  }

  get(id: number): Buffer | undefined {
    const youngNode = this.young.get(id)
    if (youngNode !== undefined) return youngNode
    const oldNode = this.old.get(id)
    if (oldNode !== undefined) this.set(id, oldNode)
    return oldNode
  }

  set(id: number, node: Buffer): void {
    this.delete(id)
    const bytes = node.length + overheadBytes
    if (this.youngBytes + bytes > this.bytesMax / 2) {
      this.old = this.young
      this.young = new Map()
      this.youngBytes = 0
    }
    this.young.set(id, node)
    this.youngBytes += bytes
  }

  delete(id: number): void {
    const node = this.young.get(id)
    if (node !== undefined) this.youngBytes -= node.length + overheadBytes
    this.young.delete(id)
    this.old.delete(id)
  }
}
