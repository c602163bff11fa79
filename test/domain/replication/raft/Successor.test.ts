import { describe, expect, it } from "@effect/vitest"
import type { LogIndex, MemberId } from "../../../../src/domain/Ids.ts"
import * as Membership from "../../../../src/domain/replication/raft/Membership.ts"
import type { PeerStatus } from "../../../../src/domain/replication/raft/Status.ts"
import { successorOf } from "../../../../src/domain/replication/raft/Successor.ts"

const id = (number: number) => number as MemberId

const peer = (match: number, isRecentlyActive = true): PeerStatus => ({
  match: match as LogIndex,
  next: (match + 1) as LogIndex,
  flow: "Replicate",
  isPaused: false,
  isRecentlyActive,
  pendingSnapshot: undefined,
  inflightCount: 0,
  isInflightFull: false
})

const successor = (peers: Readonly<Record<number, PeerStatus>>, learners: Array<number> = []) =>
  successorOf({
    id: id(1),
    membership: Membership.make(
      [1, 2, 3].filter((number) => !learners.includes(number)).map(id),
      learners.map(id)
    ),
    progress: new Map(Object.entries(peers).map(([number, status]) => [id(+number), status]))
  })

describe("the target that a stopping leader picks for its leadership transfer", () => {
  it("is the most up-to-date voter among those that answered recently", () => {
    expect(successor({ 1: peer(9), 2: peer(7), 3: peer(8) })).toBe(3)
    expect(successor({ 1: peer(9), 2: peer(7), 3: peer(8, false) })).toBe(2)
    expect(successor({ 1: peer(9), 2: peer(7), 3: peer(9) }, [3])).toBe(2)
  })

  it("is undefined if no other voter is active", () => {
    expect(successor({})).toBeUndefined()
    expect(successor({ 1: peer(9) })).toBeUndefined()
    expect(successor({ 1: peer(9), 2: peer(9, false), 3: peer(9, false) })).toBeUndefined()
  })
})
