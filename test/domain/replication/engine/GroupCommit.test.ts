import { describe, expect, it } from "vitest"
import type { Term } from "../../../../src/domain/Ids.ts"
import { GroupCommit, type Waiting } from "../../../../src/domain/replication/engine/GroupCommit.ts"
import { seededNumbers } from "../../../support/SeededNumbers.ts"

const limits = {
  pendingCountMax: 8,
  pendingBytesMax: 100,
  batchCountMax: 3,
  batchBytesMax: 20,
  batchAnswerBytesMax: 10
}
const request = (bytes: number, term = 1): Waiting => ({
  request: Buffer.alloc(bytes),
  answerBytesMax: 0,
  isAlone: false,
  term: term as Term
})

describe("group commit (SPEC §9)", () => {
  it("ends a sync group at the count limit, at the byte limit, and when the term changes", () => {
    const group = new GroupCommit<Waiting>(limits)
    const all = [5, 5, 5, 5, 16, 5].map((bytes) => request(bytes))
    const other = request(1, 2)
    for (const waiting of [...all, other]) group.add(waiting)
    expect(group.takeSyncGroup()).toEqual([all.slice(0, 3)])
    expect(group.takeSyncGroup()).toEqual([all.slice(3, 4)])
    expect(group.takeSyncGroup()).toEqual([all.slice(4, 5)])
    expect(group.takeSyncGroup()).toEqual([all.slice(5, 6)])
    expect(group.takeSyncGroup()).toEqual([[other]])
    expect(group.takeSyncGroup()).toEqual([])
    expect([group.count, group.pendingBytes]).toEqual([0, 0])
  })

  it("ends a batch at the limit on the total size of its responses, and gives a request above that limit its own batch", () => {
    const group = new GroupCommit<Waiting>(limits)
    const all = [6, 4, 1, 11, 0].map((answerBytesMax) => ({ ...request(1), answerBytesMax }))
    for (const waiting of all) group.add(waiting)
    expect(group.takeSyncGroup()).toEqual([all.slice(0, 2), all.slice(2, 3)])
    expect(group.takeSyncGroup()).toEqual([all.slice(3, 4), all.slice(4)])
  })

  it("gives an oversized request its own sync group", () => {
    const group = new GroupCommit<Waiting>(limits)
    const large = request(90)
    group.add(large)
    group.add(request(1))
    expect(group.takeSyncGroup()).toEqual([[large]])
  })

  it("puts a request that is marked isAlone in a batch of its own", () => {
    const group = new GroupCommit<Waiting>(limits)
    const [first, alone, last] = [request(1), { ...request(1), isAlone: true }, request(1)]
    for (const waiting of [first, alone, { ...alone }, last]) group.add(waiting)
    expect(group.takeSyncGroup()).toEqual([[first], [alone], [alone]])
    group.add(alone)
    group.add(first)
    expect(group.takeSyncGroup()).toEqual([[last], [alone], [first]])
  })

  it("ends a sync group at 16 batches, and fills the last of them", () => {
    const group = new GroupCommit<Waiting>({ ...limits, batchCountMax: 1_024 })
    for (let added = 0; added < 35; added++) group.add({ ...request(0), answerBytesMax: 5 })
    expect(group.takeSyncGroup().map(({ length }) => length)).toEqual(Array(16).fill(2))
    expect(group.takeSyncGroup().map(({ length }) => length)).toEqual([2, 1])
  })

  it("queues requests up to its count and byte limits, but accepts a request of any size into an empty queue", () => {
    const group = new GroupCommit<Waiting>(limits)
    expect(group.hasRoomFor(1_000)).toBe(true)
    group.add(request(60))
    expect(group.hasRoomFor(40)).toBe(true)
    expect(group.hasRoomFor(41)).toBe(false)
    for (let added = 0; added < 7; added++) group.add(request(0))
    expect(group.hasRoomFor(0)).toBe(false)
  })

  it("lets a caller withdraw a request only until it is in a batch, and never loses or repeats a request", () => {
    const numbers = seededNumbers(3)
    const group = new GroupCommit<Waiting>({ ...limits, pendingCountMax: 1_000 })
    const waiting: Array<Waiting> = []
    const taken: Array<Waiting> = []
    const withdrawn: Array<Waiting> = []
    for (let step = 0; step < 3_000; step++) {
      const action = numbers.below(4)
      if (action <= 1) {
        const added = {
          ...request(numbers.below(30), 1 + Math.floor(step / 500)),
          isAlone: step % 3 === 0
        }
        waiting.push(added)
        group.add(added)
      } else if (action === 2) {
        const syncGroup = group.takeSyncGroup().flat()
        expect(syncGroup).toEqual(waiting.splice(0, syncGroup.length))
        expect(new Set(syncGroup.map(({ term }) => term)).size).toBeLessThanOrEqual(1)
        const bytes = syncGroup.reduce((sum, one) => sum + one.request.length, 0)
        expect(syncGroup.length === 1 || bytes <= limits.batchBytesMax).toBe(true)
        expect(syncGroup.length).toBeLessThanOrEqual(limits.batchCountMax)
        taken.push(...syncGroup)
      } else {
        const pool = numbers.below(2) === 0 ? waiting : taken
        const gone = pool[numbers.below(pool.length)]
        if (gone === undefined) continue
        expect(group.withdraw(gone)).toBe(pool === waiting)
        if (pool === waiting) withdrawn.push(...waiting.splice(waiting.indexOf(gone), 1))
      }
      expect(group.count).toBe(waiting.length)
      expect(group.pendingBytes).toBe(waiting.reduce((sum, one) => sum + one.request.length, 0))
    }
    expect(taken.length).toBeGreaterThan(100)
    expect(withdrawn.length).toBeGreaterThan(100)
  })
})
