/**
 * A cache of decrypted nodes of the name tree, with a limit on its memory (SPEC §8).
 *
 * Nodes are evicted oldest first, with a second chance. Reading a node marks it as used. If the oldest node
 * is marked, it loses the mark and becomes the newest node, instead of being evicted.
 * Proof: `NodeCache.test.ts`.
 */

/** The approximate memory that a cached node takes besides its bytes. */
const overheadBytes = 256

interface Slot {
  readonly node: Buffer
  isUsed: boolean
}

/** Holds decrypted tree nodes by id. Mutable. */
export class NodeCache {
  bytesMax: number
  /** Oldest first. */
  private readonly slots = new Map<number, Slot>()
  private bytes = 0

  constructor(bytesMax: number) {
    this.bytesMax = bytesMax
  }

  get(id: number): Buffer | undefined {
    const slot = this.slots.get(id)
    if (slot === undefined) return undefined
    slot.isUsed = true
    return slot.node
  }

  set(id: number, node: Buffer): void {
    this.delete(id)
    const bytes = node.length + overheadBytes
    // Evict many nodes at once, because a `Map` is slow to find its first entry after deletions.
    if (this.bytes + bytes > this.bytesMax) this.evictTo((31 / 32) * this.bytesMax - bytes)
    this.slots.set(id, { node, isUsed: false })
    this.bytes += bytes
  }

  delete(id: number): void {
    const slot = this.slots.get(id)
    if (slot === undefined) return
    this.bytes -= slot.node.length + overheadBytes
    this.slots.delete(id)
  }

  private evictTo(bytes: number): void {
    for (const [id, slot] of this.slots) {
      if (this.bytes <= bytes) return
      this.slots.delete(id)
      if (slot.isUsed) this.slots.set(id, slot)
      else this.bytes -= slot.node.length + overheadBytes
      slot.isUsed = false
    }
  }
}
