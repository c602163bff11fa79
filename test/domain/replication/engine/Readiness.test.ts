import { describe, expect, it } from "vitest"
import * as Readiness from "../../../../src/domain/replication/engine/Readiness.ts"

const well: Readiness.Standing = {
  halted: undefined,
  isRemoved: false,
  isEmpty: false,
  leaderlessMillis: 0,
  refusals: [],
  patienceMillis: 10_000
}
const reasonOf = (standing: Partial<Readiness.Standing>) =>
  Readiness.unready({ ...well, ...standing })?.reason

describe("a node's readiness to serve requests", () => {
  it("survives an election, but ends after a long time without a leader", () => {
    expect(reasonOf({})).toBeUndefined()
    expect(reasonOf({ leaderlessMillis: 9_999 })).toBeUndefined()
    expect(reasonOf({ leaderlessMillis: 10_000 })).toBe("NoLeader")
  })

  it("ends at once if its peers refuse its connections and it knows no leader", () => {
    const refusals = ["node a is refused: it is no member"]
    expect(reasonOf({ refusals })).toBeUndefined()
    expect(Readiness.unready({ ...well, refusals, leaderlessMillis: 100 })).toEqual({
      reason: "RefusedByPeers",
      detail: refusals[0]
    })
  })

  it("is denied with the reason Empty before the node has its first entry", () => {
    expect(reasonOf({ isEmpty: true })).toBe("Empty")
  })

  it("is denied to a removed or halted node, with the reason Halted if both apply", () => {
    expect(reasonOf({ isRemoved: true })).toBe("Removed")
    const halted = { error: "LogWriteFailure", reason: "the disk" }
    expect(reasonOf({ isRemoved: true, halted })).toBe("Halted")
  })
})
