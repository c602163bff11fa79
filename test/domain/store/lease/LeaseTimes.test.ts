/** SPEC §23: a lease never ends earlier than its holder was promised, whatever the leader's clock does. */
import { expect, it } from "vitest"
import type { LeaseId } from "../../../../src/domain/Ids.ts"
import { LeaseTimes } from "../../../../src/domain/store/lease/LeaseTimes.ts"

const leaseId = "1".repeat(32) as LeaseId
const lease = { leaseId, ttlMillis: 3_000, keyCount: 0 }

const running = () => {
  const times = new LeaseTimes({ stepMillisMax: 1_000 })
  times.look(50_000)
  times.know([lease], Number.POSITIVE_INFINITY)
  return times
}

it("a lease expires after its time to live, counted from the last renewal", () => {
  const times = running()
  times.look(51_000)
  times.look(52_000)
  times.keep(lease, times.look(52_500))
  times.look(53_500)
  times.look(54_500)
  times.look(55_400)
  expect(times.over()).toEqual([])
  expect(times.remainingMillis(leaseId)).toBe(100)
  times.look(55_500)
  expect(times.over()).toEqual([leaseId])
  expect(times.isOver(leaseId)).toBe(true)
})

it("a lease's countdown advances by at most stepMillisMax during a long pause of the leader, and ignores a clock that goes back", () => {
  const times = running()
  times.look(51_000)
  // The leader was paused for an hour, so it has not received the holder's renewals yet.
  times.look(51_000 + 3_600_000)
  expect(times.remainingMillis(leaseId)).toBe(1_000)
  times.look(51_000)
  expect(times.remainingMillis(leaseId)).toBe(1_000)
  expect(times.over()).toEqual([])
})

it("a lease that is granted again while the leases are read does not get the old lease's time", () => {
  const times = running()
  const readFrom = times.look(51_000)
  times.drop([leaseId])
  times.keep({ leaseId, ttlMillis: 60_000 }, times.look(51_010))
  times.know([lease], readFrom)
  expect(times.remainingMillis(leaseId)).toBe(60_000)
})

it("a lease gets its full time to live again when a node regains the leadership", () => {
  const times = running()
  times.look(51_000)
  times.look(52_000)
  times.forget()
  expect(times.remainingMillis(leaseId)).toBeUndefined()
  times.know([lease], Number.POSITIVE_INFINITY)
  expect(times.remainingMillis(leaseId)).toBe(3_000)
})

it("a lease expires sooner once its stored time to live is shortened, and the leader counts the leases of each client separately", () => {
  const times = running()
  times.look(51_000)
  times.know([{ ...lease, ttlMillis: 500 }], Number.POSITIVE_INFINITY)
  expect(times.remainingMillis(leaseId)).toBe(500)
  const own = `${"1".repeat(16)}${"2".repeat(16)}` as LeaseId
  const other = "2".repeat(32) as LeaseId
  for (const one of [own, other, own]) times.keep({ ...lease, leaseId: one }, 0)
  expect([times.countLike(leaseId), times.countLike(other)]).toEqual([2, 1])
  times.drop([own, own])
  expect(times.countLike(leaseId)).toBe(1)
  times.know([], Number.POSITIVE_INFINITY)
  expect(times.countLike(leaseId)).toBe(0)
})

it("the leader records the remaining time of a lease that is not renewed, and accepts a renewal only after clearing that record", () => {
  const times = running()
  const next = new LeaseTimes({ stepMillisMax: 1_000 })
  /** Advances a leader's clock until it records a remaining time, and returns that record. */
  const recorded = (leader: LeaseTimes, from: number) => {
    for (let at = from; ; at += 250) {
      leader.look(at)
      const [record] = leader.record(10)
      if (record !== undefined) return { ...record, passedMillis: at - from }
      expect(at - from).toBeLessThan(lease.ttlMillis)
    }
  }
  const first = recorded(times, 50_000)
  expect(first).toEqual({ leaseId, remainingMillis: 2_250, passedMillis: 750 })
  expect(times.record(10), "once for this silence").toEqual([])
  expect(times.keep(lease, times.look(50_750))).toBe(false)
  times.recordedFull([leaseId])
  expect(times.keep(lease, times.look(51_000))).toBe(true)
  expect(times.remainingMillis(leaseId)).toBe(3_000)
  // The holder renewed the lease recently, so nothing is written.
  times.look(52_000)
  expect(times.record(10)).toEqual([])

  next.look(0)
  next.know([{ ...lease, remainingMillis: 2_250 }], Number.POSITIVE_INFINITY)
  expect(recorded(next, 0)).toMatchObject({ remainingMillis: 1_500 })
  const unheard = new LeaseTimes({ stepMillisMax: 1_000 })
  expect(unheard.keep({ ...lease, remainingMillis: 1_500 }, 0), "before it was read").toBe(false)
})

it("a renewal that waits for its confirmation delays the record, but not the lease's end", () => {
  const times = running()
  times.hear(leaseId, times.look(50_500))
  times.look(51_000)
  times.look(51_999)
  expect(times.record(10)).toEqual([])
  times.look(52_000)
  expect(times.record(10)).toEqual([{ leaseId, remainingMillis: 1_000 }])
})

it("the confirmation of a renewal does not undo the delay of a later one that still waits", () => {
  const times = running()
  const earlier = times.look(50_500)
  times.hear(leaseId, earlier)
  times.hear(leaseId, times.look(51_000))
  expect(times.keep(lease, earlier)).toBe(true)
  times.look(52_000)
  times.look(52_499)
  expect(times.record(10)).toEqual([])
  times.look(52_500)
  expect(times.record(10)).toEqual([{ leaseId, remainingMillis: 1_000 }])
})

it("a lease is not shortened by a renewal that arrives out of order", () => {
  const times = running()
  const earlier = times.look(50_500)
  times.keep(lease, times.look(51_000))
  times.keep(lease, earlier)
  expect(times.remainingMillis(leaseId)).toBe(3_000)
})
