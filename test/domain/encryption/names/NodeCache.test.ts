/** SPEC §8: the cache of decrypted nodes stays within its limit, and never returns an old node. */
import { describe, expect, it } from "vitest"
import { NodeCache } from "../../../../src/domain/encryption/names/NodeCache.ts"
import { seededNumbers } from "../../../support/SeededNumbers.ts"

/** Measures the cache from its fields, because `get` moves and drops nodes. */
function heldBytes(cache: NodeCache): number {
  const maps = Object.values(cache).filter((field) => field instanceof Map)
  expect(maps).not.toEqual([])
  return maps
    .flatMap((map) => [...map.values()])
    .reduce((sum, { node }) => sum + node.length + 256, 0)
}

describe("the cache of name tree nodes", () => {
  it.each([10_000, 100_000])(
    "stays within a limit of %i bytes, and never returns a node that was replaced or deleted",
    (bytesMax) => {
      const { below } = seededNumbers(bytesMax)
      const cache = new NodeCache(bytesMax)
      const model = new Map<number, Buffer>()
      let hitCount = 0
      let peakBytes = 0
      for (let step = 0; step < 5_000; step++) {
        const id = below(100)
        const choice = below(10)
        if (choice === 0) {
          cache.delete(id)
          model.delete(id)
        } else if (choice < 5) {
          model.set(id, Buffer.alloc(3 + below(3_998)))
          cache.set(id, model.get(id)!)
        } else {
          const node = cache.get(id)
          if (node !== undefined) hitCount += 1
          expect(node === undefined || node === model.get(id)).toBe(true)
        }
        peakBytes = Math.max(peakBytes, heldBytes(cache))
      }
      expect(peakBytes).toBeLessThanOrEqual(bytesMax)
      expect(peakBytes).toBeGreaterThan(0.8 * bytesMax)
      expect(hitCount).toBeGreaterThan(0)
    }
  )

  it("keeps a frequently read node while many other nodes are added and evicted", () => {
    const cache = new NodeCache(50_000)
    const root = Buffer.alloc(4_000)
    cache.set(0, root)
    for (let id = 1; id <= 200; id++) {
      cache.set(id, Buffer.alloc(4_000))
      expect(cache.get(0)).toBe(root)
    }
    expect(cache.get(1)).toBeUndefined()
  })

  it("does not count a replaced node twice, so repeated replacements evict no other node", () => {
    const cache = new NodeCache(50_000)
    cache.set(1, Buffer.alloc(4_000))
    for (let count = 0; count < 100; count++) cache.set(2, Buffer.alloc(4_000))
    expect(cache.get(1)).toBeDefined()
  })

  it("holds at most two nodes if the limit is smaller than a node", () => {
    const cache = new NodeCache(0)
    for (let id = 0; id < 10; id++) cache.set(id, Buffer.alloc(744))
    expect(heldBytes(cache)).toBeLessThanOrEqual(2_000)
  })
})
