/** Tests the lease judge on hand-written records, both correct and faulty. */
import { describe, expect, it } from "vitest"
import type { Call } from "./History.ts"
import * as LeaseJudge from "./LeaseJudge.ts"
import { type Leased, leasePrefix, type Told, type Watched } from "./Witnessed.ts"

const key = `${leasePrefix}1`
const put: Told = { revision: 1, at: 10, changes: [{ key, value: "v", createRevision: 1 }] }
const removedAt = (at: number): Told => ({ revision: 2, at, changes: [{ key }] })
const watched = (...events: ReadonlyArray<Told>): Watched => ({
  watcher: "w",
  askedAt: 0,
  told: events
})
/** The lease is guaranteed until 3,500 ms, and its holder gives it up at 3,000 ms. */
const lease: Leased = {
  ...{ holder: "h", key, ttlMillis: 2_000, keptAt: [0, 1_000, 1_500] },
  givenUpAt: 3_000
}
const healed = { at: 5_000, elections: 0 }
const findings = (
  record: Leased,
  events: ReadonlyArray<Told>,
  { calls = [], elections = 0 }: { calls?: ReadonlyArray<Call>; elections?: number } = {}
) =>
  LeaseJudge.findings(calls, {
    ...{ leased: [record], watched: [watched(...events)] },
    healed: { ...healed, elections }
  })

describe("the checker of leases in a recorded client history", () => {
  it("accepts a leased key that exists until its lease expires, and is deleted soon after", () => {
    expect(findings(lease, [put, removedAt(3_501)])).toEqual([])
    expect(findings({ ...lease, thereAt: 9_000 }, [put, removedAt(9_100)])).toEqual([])
  })

  it("reports a key that is deleted before its lease expires", () => {
    expect(findings(lease, [put, removedAt(3_400)])).toEqual([
      expect.stringContaining("was gone 100 ms before its lease of")
    ])
  })

  it("reports a deletion that watchers receive late, if another write's revision proves that it preceded the lease's expiry", () => {
    const later: Call = {
      ...{ client: "c", writes: [], isInSession: false, invokedAt: 3_000 },
      end: { _tag: "Answered", at: 3_300, answer: { parts: [], taken: 3 } }
    }
    expect(findings(lease, [put, removedAt(9_000)], { calls: [later] })).toEqual([
      expect.stringContaining("was gone 200 ms before")
    ])
  })

  it("accepts a deletion before the lease expires only if the lease was revoked first", () => {
    const revoked = { ...lease, revokedAt: 2_500 }
    expect(findings(revoked, [put, removedAt(2_600)])).toEqual([])
    expect(findings(revoked, [put, removedAt(2_400)])).toHaveLength(1)
  })

  it("reports a lease that the cluster no longer knows although it has not expired", () => {
    expect(findings({ ...lease, unknownAt: 3_600 }, [put, removedAt(3_600)])).toEqual([])
    expect(findings({ ...lease, unknownAt: 3_000 }, [put, removedAt(3_600)])).toHaveLength(1)
  })

  it("reports a key that outlives its lease, unless an election explains the delay", () => {
    const late = { ...lease, thereAt: 10_000 }
    expect(findings(late, [put, removedAt(10_100)])).toEqual([
      expect.stringContaining("was there 500 ms after its lease of 2000 ms must have ended")
    ])
    expect(findings(late, [put, removedAt(10_100)], { elections: 1 })).toEqual([])
    expect(findings(lease, [put])).toEqual([
      `${key} was never removed, though its lease was given up`
    ])
  })
})
