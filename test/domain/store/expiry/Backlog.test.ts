/** SPEC §28: only a backlog that reaches no new low is stalled. */
import { expect, it } from "@effect/vitest"
import { Backlog, stallMillis } from "../../../../src/domain/store/expiry/Backlog.ts"

it.each([
  { due: [0], deleted: 1, isGrowing: false, isStalled: false },
  { due: [25, 0, 0], deleted: 10, isGrowing: false, isStalled: false },
  { due: [0], deleted: 0, isGrowing: false, isStalled: true },
  { due: [10], deleted: 10, isGrowing: false, isStalled: true },
  { due: [35, 0, 0], deleted: 10, isGrowing: true, isStalled: true }
])(
  "the backlog of expired keys counts as stalled unless deletions outpace newly due keys, and as growing if they fall behind: %j",
  ({ deleted, due, isGrowing, isStalled }) => {
    const backlog = new Backlog(0)
    for (let second = 0; second < 3_600; second++) {
      const millis = 1_000 * second
      backlog.add(due[second % due.length]!)
      backlog.remove(deleted, millis)
      expect(backlog.isStalled(millis)).toBe(isStalled && millis >= stallMillis)
    }
    expect(backlog.isGrowing).toBe(isGrowing)
  }
)
