/** SPEC §9: the limits for one client, for unknown clients and for all clients, checked against a model. */
import { describe, expect, it } from "vitest"
import type { Pin } from "../../../../src/domain/Ids.ts"
import * as Operations from "../../../../src/domain/server/api/Operations.ts"
import {
  type Holder,
  type Load,
  Quotas,
  type Resource
} from "../../../../src/domain/server/shares/Quotas.ts"
import { seededNumbers } from "../../../support/SeededNumbers.ts"

const pins = ["aa", "bb", "cc"].map((byte) => byte.repeat(32) as Pin)
const max = {
  connections: 12,
  requests: 20,
  bytes: 4_000,
  watches: 256,
  audits: 8,
  snapshots: 4
} as const
const kinds = Object.keys(max) as ReadonlyArray<Resource>

describe("the accounting of resource quotas", () => {
  it("refuses a request exactly if it would exceed the node's limit for a resource, or the client's share of that limit", () => {
    const random = seededNumbers(11)
    const shares = new Quotas(max)
    type Held = { readonly load: Load; readonly holder: Holder | undefined }
    const held: Array<Held> = []
    const refusals = { ofClient: 0, ofStrangers: 0, ofAll: 0 }
    const sumOf = (of: ReadonlyArray<Held>, kind: keyof Load) =>
      of.reduce((sum, { load }) => sum + (load[kind] ?? 0), 0)
    for (let step = 0; step < 40_000; step++) {
      if (held.length > 0 && random.below(5) < 2) {
        const [ended] = held.splice(random.below(held.length), 1)
        shares.give(ended!.load, ended!.holder)
      }
      const kind = kinds[random.below(kinds.length)]!
      const load: Load =
        kind === "bytes" ? { requests: 1, bytes: random.below(400) } : { [kind]: 1 }
      const holder = [...pins, "strangers" as const, undefined][random.below(5)]
      const own = held.filter((each) => each.holder === holder)
      const exceeds = (of: ReadonlyArray<Held>, parts: number) =>
        kinds.some((one) => {
          const taken = sumOf(of, one)
          return taken > 0 && taken + (load[one] ?? 0) > Math.ceil(max[one] / parts) && load[one]
        })
      const isTooMuchOfOwn = holder !== undefined && exceeds(own, holder === "strangers" ? 64 : 4)
      const isTooMuch = exceeds(held, 1)
      const full = shares.take(load, holder)
      expect(full !== undefined).toBe(Boolean(isTooMuchOfOwn || isTooMuch))
      if (full === undefined) {
        held.push({ load, holder })
        continue
      }
      if (!isTooMuchOfOwn) refusals.ofAll += 1
      else if (holder === "strangers") refusals.ofStrangers += 1
      else refusals.ofClient += 1
    }
    expect(Math.min(...Object.values(refusals))).toBeGreaterThan(100)
    for (const { holder, load } of held) shares.give(load, holder)
    expect(() => shares.give({ requests: 1 }, undefined)).toThrow(/only a counted load is released/)
  })

  it("charges a write for its bytes, a get as one request, and a status call not at all", () => {
    const [key, value] = [new Uint8Array(10), new Uint8Array(100)]
    expect(Operations.loadOf("KvPut", { key, value }).bytes).toBe(110 + 1024)
    const put = { _tag: "Put", key, value } as const
    const txn = { compares: [], onSuccess: [put, put], onFailure: [] }
    // The encoding adds 7 bytes per put and 3 bytes for the transaction.
    expect(Operations.loadOf("KvTxn", txn).bytes).toBe(220 + 17 + 1024)
    expect(Operations.loadOf("KvGet", { key })).toEqual({ requests: 1 })
    expect(Operations.loadOf("AdminStatus", undefined)).toEqual({})
  })
})
