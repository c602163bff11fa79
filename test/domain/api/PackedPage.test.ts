import { describe, expect, it } from "vitest"
import { pack, unpack } from "../../../src/domain/api/PackedPage.ts"
import type { Revision } from "../../../src/domain/Ids.ts"

const pageOf = (count: number, lifetime = {}) => ({
  revision: 2_000 as Revision,
  continuation: Uint8Array.of(9),
  entries: Array.from({ length: count }, (_, at) => ({
    key: Uint8Array.of(at),
    value: new Uint8Array(at).fill(at),
    revision: (at + 2) as Revision,
    createRevision: (at + 1) as Revision,
    ...lifetime
  }))
})

describe("a packed page", () => {
  it.each([0, 1, 200])("returns its %i entries, each in its own memory", (count) => {
    const packed = pack(pageOf(count))
    expect(packed.entries).toEqual([])
    const page = unpack(packed)!
    expect(page).toStrictEqual(pageOf(count))
    for (const { value } of page.entries) expect(value.buffer.byteLength).toBe(value.length)
  })

  it.each([{}, { lease: null }, { lease: "ab" }, { lease: null, expiresAt: 5 }])(
    "keeps the lifetime %o",
    (lifetime) => {
      expect(unpack(pack(pageOf(2, lifetime), true), true)).toStrictEqual(pageOf(2, lifetime))
    }
  )

  it("is refused wherever it is cut", () => {
    const page = pack(pageOf(3))
    for (let end = 0; end < page.packed!.length; end++)
      expect(unpack({ ...page, packed: page.packed!.subarray(0, end) })).toBeUndefined()
  })
})
