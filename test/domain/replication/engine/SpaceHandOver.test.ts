/** SPEC §8: when a leader without room hands over, to whom, and that nobody passes it to and fro. */
import { describe, expect, it } from "vitest"
import type { LogIndex, MemberId } from "../../../../src/domain/Ids.ts"
import {
  type Answer,
  askAgainMillis,
  begun,
  chosen,
  initial,
  look,
  type Memory,
  pauseMillis
} from "../../../../src/domain/replication/engine/SpaceHandOver.ts"
import * as Membership from "../../../../src/domain/replication/raft/Membership.ts"
import type { Status } from "../../../../src/domain/replication/raft/Status.ts"

const id = (number: number) => number as MemberId

/** Member 1; the log of member 3 is further than that of member 2, and member 4 does not vote. */
const statusOf = (role: "Leader" | "Follower", leader: number): Status =>
  ({
    id: id(1),
    role,
    leader: id(leader),
    membership: Membership.make([1, 2, 3].map(id), [id(4)]),
    progress: new Map(
      [9, 7, 8, 9].map((match, at) => [
        id(at + 1),
        { match: match as LogIndex, isRecentlyActive: true }
      ])
    )
  }) as unknown as Status

const leading = statusOf("Leader", 1)
const lookAt = (nowMillis: number, memory: Memory = initial, isLow = true) =>
  look(memory, { status: leading, isLow, nowMillis })

describe("a leader that is low on disk space", () => {
  it("asks the other voters whether they have space to lead, the most up-to-date first, and asks again after a pause", () => {
    const first = lookAt(1_000)
    expect(first.asked).toEqual([3, 2])
    expect(lookAt(1_000 + askAgainMillis - 1, first.memory).asked).toEqual([])
    expect(lookAt(1_000 + askAgainMillis, first.memory).asked).toEqual([3, 2])
  })

  it("does not look for a successor again for a minute after it has begun a leadership transfer", () => {
    const memory = begun(lookAt(1_000).memory, 1_000)
    expect(lookAt(1_000 + pauseMillis - 1, memory).asked).toEqual([])
    expect(lookAt(1_000 + pauseMillis, memory).asked).toEqual([3, 2])
  })

  it("is the only node that looks for a successor: a follower or a leader with enough space asks no voter", () => {
    expect(lookAt(1_000, initial, false).asked).toEqual([])
    const status = statusOf("Follower", 2)
    const followed = look(initial, { status, isLow: true, nowMillis: 1_000 })
    expect(followed).toEqual({ memory: { ...initial, followed: 2 }, asked: [] })
  })
})

describe("the successor of a leader that is low on disk space", () => {
  const answers = (...rooms: ReadonlyArray<boolean | undefined>): ReadonlyArray<Answer> =>
    rooms.map((canLead, at) => ({ member: id(at + 2), canLead }))

  it("is the first voter that reports enough space, or else a voter that did not answer, but never a voter without space", () => {
    expect(chosen(initial, answers(false, true, true))).toBe(3)
    expect(chosen(initial, answers(undefined, false, true))).toBe(4)
    expect(chosen(initial, answers(false, undefined))).toBe(3)
    expect(chosen(initial, answers(false, false))).toBeUndefined()
    expect(chosen(initial, [])).toBeUndefined()
  })

  it("is not the previous leader, unless that node reports that it has space again", () => {
    const memory = { ...initial, followed: id(2) }
    expect(chosen(memory, answers(undefined, undefined))).toBe(3)
    expect(chosen(memory, answers(undefined, false))).toBeUndefined()
    expect(chosen(memory, answers(true, undefined))).toBe(2)
  })
})
