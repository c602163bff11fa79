/** Tests the lock judge on hand-written turns, both correct and faulty. */
import { describe, expect, it } from "vitest"
import * as LockJudge from "./LockJudge.ts"
import { lockName, type Turn, type Watched } from "./Witnessed.ts"

const turn = (holder: string, fencing: number, at: readonly [from: number, to: number]): Turn => ({
  ...{ holder, fencing, isLost: false },
  ...{ beganAt: at[0], endedAt: at[1] }
})
const findings = (...turns: ReadonlyArray<Turn>) => LockJudge.findings({ turns, watched: [] })

describe("the checker of locks in a recorded client history", () => {
  it("accepts successive holders with rising fencing numbers", () => {
    expect(findings(turn("a", 1, [0, 1]), turn("b", 4, [1, 2]), turn("a", 7, [3, 4]))).toEqual([])
  })

  it("reports a client that acquires the lock while any earlier holder still has it", () => {
    expect(findings(turn("a", 1, [0, 2]), turn("b", 4, [1.5, 3]))).toEqual([
      "b had the lock at 1.500 with number 4, 0.5 ms too early: a had the lock at 0.000 with number 1"
    ])
    const all = [turn("a", 1, [0, 9]), turn("b", 4, [9, 10]), turn("c", 5, [8, 8.5])]
    expect(findings(...all)).toHaveLength(2)
  })

  it("reports a fencing number that repeats or falls", () => {
    expect(findings(turn("a", 4, [0, 1]), turn("b", 4, [2, 3]))).toHaveLength(1)
    expect(findings(turn("a", 4, [0, 1]), turn("b", 5, [2, 3]), turn("c", 3, [4, 5]))).toEqual([
      "c had the lock at 4.000 with number 3, after b had the lock at 2.000 with number 5"
    ])
  })

  it("reports a fencing number that is not the revision at which some client queued for the lock", () => {
    const key = `${lockName}/1`
    const changes = [{ key, value: "", createRevision: 4 }]
    const watched: Watched = { watcher: "w", askedAt: 0, told: [{ revision: 4, at: 0, changes }] }
    const findingsFor = (fencing: number) =>
      LockJudge.findings({ turns: [turn("a", fencing, [0, 1])], watched: [watched] })
    expect(findingsFor(4)).toEqual([])
    expect(findingsFor(5)).toEqual([expect.stringContaining("no waiter's key has that revision")])
  })
})
