import { expect, it } from "vitest"
import { ElectionPatience } from "../../../../src/domain/replication/engine/ElectionPatience.ts"

/** Returns the milliseconds until the election timer runs again. */
function pauseOf(patience: ElectionPatience): number {
  let millis = 0
  while (!patience.tick()) millis += 100
  return millis
}

it("pauses for as long as the latest write took", () => {
  const patience = new ElectionPatience(100)
  patience.wrote(1_200)
  expect([pauseOf(patience), pauseOf(patience)]).toEqual([1_200, 0])
  patience.wrote(4_000)
  patience.wrote(0)
  expect(pauseOf(patience)).toBe(0)
})

it("pauses again after each heartbeat, but for less as that write recedes", () => {
  const patience = new ElectionPatience(100)
  const afterHeartbeat = (idleMillis: number) => {
    for (let millis = 0; millis < idleMillis; millis += 100) patience.tick()
    patience.heardLeader()
    return pauseOf(patience)
  }
  patience.wrote(2_000)
  expect([5_000, 3_400, 9_000].map(afterHeartbeat)).toEqual([1_500, 1_000, 0])
})

it("pauses longer in each further term without a leader, up to a limit, and forgets that with a leader", () => {
  const patience = new ElectionPatience(100)
  const pauseIn = (term: number, hasLeader = false) => {
    patience.observe(term, hasLeader)
    return pauseOf(patience)
  }
  expect([7, 8, 9, 9, 10, 50].map((term) => pauseIn(term))).toEqual([0, 0, 2_500, 0, 5_000, 5_000])
  patience.observe(51, false)
  expect([pauseIn(51, true), pauseIn(51), pauseIn(52)]).toEqual([0, 0, 0])
})
