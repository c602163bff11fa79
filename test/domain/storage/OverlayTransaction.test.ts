import { expect, it } from "vitest"
import { keyText } from "../../../src/domain/storage/Changes.ts"
import { OverlayTransaction } from "../../../src/domain/storage/OverlayTransaction.ts"

it("a state transaction copies the keys that it puts or removes, so that they do not keep a log entry's buffer in memory", () => {
  const entry = Buffer.alloc(1 << 20, 7)
  const transaction = new OverlayTransaction({ get: () => undefined, range: () => [] }, [])
  const [put, removed] = [entry.subarray(0, 5), entry.subarray(0, 6)]
  transaction.put("kv", put, Buffer.of(1))
  transaction.remove("kv", removed)
  for (const key of [put, removed]) {
    const kept = transaction.changes.find("kv", keyText(key))!.key
    expect(kept).toEqual(key)
    expect(kept.buffer.byteLength).toBeLessThan(entry.length)
  }
})
