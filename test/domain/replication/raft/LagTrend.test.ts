/** SPEC §15: the leader knows which members fall further behind. */
import { describe, expect, it } from "vitest"
import { periodTicks } from "../../../../src/domain/replication/raft/LagTrend.ts"
import { member, Node } from "./support/Fixture.ts"

/** A leader whose follower 3 lacks 400 entries of 1,000 bytes. Each append holds one entry. */
function withBacklog() {
  const node = new Node({ messageBytesMax: 0 }).lead()
  for (let count = 0; count < 400; count++) node.propose("x".repeat(1_000))
  const progress = () => node.status.progress.get(member(3))!
  /** In each tick, the leader appends `writes`, and the follower acknowledges one entry. */
  const run = (ticks: number, ...writes: ReadonlyArray<string>): boolean => {
    for (let count = 0; count < ticks; count++) {
      node.tick()
      for (const write of writes) node.propose(write)
      node.acknowledge(3, progress().match + 1)
    }
    return progress().isFallingBehind
  }
  return { node, run }
}

describe("a member that lags", () => {
  const large = "x".repeat(1_100)

  it("falls behind once the writes have outrun it for a whole period, and only until they slow down", () => {
    const { run } = withBacklog()
    expect(run(periodTicks, large)).toBe(false)
    expect(run(1, large)).toBe(true)
    expect(run(periodTicks, "x".repeat(900))).toBe(false)
  })

  it("does not fall behind if it lacks ever more entries, but ever fewer bytes", () => {
    expect(withBacklog().run(2 * periodTicks, "a", "b", "c")).toBe(false)
  })

  it("is not blamed for the writes that it missed while it was unreachable", () => {
    const { node, run } = withBacklog()
    expect(run(2 * periodTicks, large)).toBe(true)
    node.raft.reportUnreachable(member(3))
    node.tick(periodTicks)
    for (let count = 0; count < 100; count++) node.propose(large)
    expect([run(0), run(3), run(periodTicks)]).toEqual([false, false, false])
  })
})
