/** SPEC §9: the bytes of a leader's large frame keep it in office, and do nothing else. */
import { describe, expect, it } from "vitest"
import * as Limits from "../../../../src/domain/Limits.ts"
import { LifeSigns } from "../../../../src/domain/replication/peer/LifeSigns.ts"
import type { Message } from "../../../../src/domain/replication/raft/Message.ts"
import { index, member, Node, only, term } from "../raft/support/Fixture.ts"

const tickMillis = 100
const linkBytes = Limits.linkBytesPerMilliMin * tickMillis
const ends = { from: member(1), to: member(2), term: term(1) }
const heartbeat: Message = { _tag: "Heartbeat", ...ends, commit: index(7), readPosition: 9 }

/** Returns the signs of a frame that follows `last`, and of which `portions` arrive in successive ticks. */
function signsOf(
  portions: ReadonlyArray<number>,
  { last = heartbeat as Message, peerCount = 2 } = {}
) {
  const signs = new LifeSigns(tickMillis)
  signs.received([last])
  let bytesRead = 0
  signs.tick({ bytesRead, peerCount })
  return portions.map((bytes) => {
    bytesRead += bytes
    return signs.tick({ bytesRead, peerCount })
  })
}

const times = (count: number, bytes: number) => Array.from({ length: count }, () => bytes)
const countOf = (signs: ReadonlyArray<unknown>) => signs.filter((sign) => sign !== undefined).length

describe("an arriving frame", () => {
  it.each([1, 2, 4, 6])(
    "gives a sign in every tick if %i followers share the slowest link",
    (peerCount) => {
      const count = Math.ceil((Limits.frameBytesMax * peerCount) / linkBytes)
      expect(countOf(signsOf(times(count, linkBytes / peerCount), { peerCount }))).toBe(count)
    }
  )

  it("gives no sign once its bytes have stopped, however fast they were", () => {
    expect(countOf(signsOf([Limits.mebibyte, 0, 0]))).toBe(1)
  })

  it("gives no sign if it trickles, evenly or in bursts", () => {
    expect(countOf(signsOf(times(100, linkBytes / 5)))).toBe(0)
    const bursts = times(20, 0).flatMap(() => [...times(4, 0), linkBytes])
    expect(countOf(signsOf(bursts))).toBe(0)
  })

  it("cannot pay for a long trickle with a fast beginning", () => {
    expect(countOf(signsOf([Limits.mebibyte, ...times(1_000, 1)]))).toBeLessThanOrEqual(11)
  })

  it("gives no sign if its sender has never led", () => {
    const last: Message = { _tag: "HeartbeatResponse", ...ends, readPosition: 0 }
    expect(countOf(signsOf(times(5, linkBytes), { last }))).toBe(0)
  })
})

it("a new connection gives the sign of the previous one, but not for its handshake", () => {
  const previous = new LifeSigns(tickMillis)
  previous.received([heartbeat])
  const signs = new LifeSigns(tickMillis, previous)
  expect(signs.tick({ bytesRead: linkBytes, peerCount: 2 })).toBeUndefined()
  expect(signs.tick({ bytesRead: 2 * linkBytes, peerCount: 2 })).toMatchObject(ends)
})

it("signs of life keep a leader and its follower, but commit nothing and confirm no read", () => {
  const leader = new Node().lead()
  const follower = new Node({ id: 2 })
  const { commit, term: ledTerm } = leader.status
  leader.propose("large")
  leader.raft.readIndex(1n)
  const last = only("Heartbeat", leader.work()).find(({ to }) => to === 2)!
  // The heartbeat before the frame even carries a read and a commit index. The signs repeat neither.
  expect(last.readPosition).toBe(1)
  for (const sign of signsOf(times(100, linkBytes), { last })) {
    for (const answer of follower.receive(sign!)) leader.receive(answer)
    expect(follower.tick()).toEqual([])
    leader.tick()
  }
  expect(leader.status).toMatchObject({ role: "Leader", term: ledTerm, commit })
  expect(follower.status).toMatchObject({ role: "Follower", leader: 1, commit: 0 })
  expect(leader.readies.flatMap(({ readStates }) => readStates)).toEqual([])
})
