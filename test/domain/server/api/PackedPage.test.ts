import { describe, expect, it } from "vitest"
import type { Revision } from "../../../../src/domain/Ids.ts"
import { pack, unpack } from "../../../../src/domain/server/api/PackedPage.ts"

const pageOf = (count: number, lifetime = {}) => ({
  revision: 2_000 as Revision,
  continuation: Uint8Array.of(9),
  entries: Array.from({ length: count }, (_, at) => ({
    key: Buffer.of(at),
    value: Buffer.alloc(at, at),
    revision: (at + 2) as Revision,
    createRevision: (at + 1) as Revision,
    ...lifetime
  }))
})

describe("a page of a range read that is packed into one byte string", () => {
  it.each([0, 1, 200])("unpacks to the same %i entries", (count) => {
    const packed = pack(pageOf(count))
    expect(packed.entries).toEqual([])
    const page = unpack(packed)!
    expect(page).toStrictEqual(pageOf(count))
  })

  it.each([{}, { lease: null }, { lease: "ab" }, { lease: null, expiresAt: 5 }])(
    "round-trips entries with the lease and expiry fields %o",
    (lifetime) => {
      expect(unpack(pack(pageOf(2, lifetime), true), true)).toStrictEqual(pageOf(2, lifetime))
    }
  )

  it("keeps a state machine's value that is larger than any put", () => {
    const page = pageOf(1, { value: new Uint8Array(2 ** 20 + 1) })
    expect(unpack(pack(page))?.entries[0]?.value).toHaveLength(2 ** 20 + 1)
  })

  it("fails to unpack if it is truncated at any byte", () => {
    const page = pack(pageOf(3))
    for (let end = 0; end < page.packed!.length; end++)
      expect(unpack({ ...page, packed: page.packed!.subarray(0, end) })).toBeUndefined()
  })
})
