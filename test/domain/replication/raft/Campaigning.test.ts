/** Which members may ask for votes (Raft thesis §3.4, §4.2). */
import { describe, expect, it } from "vitest"
import { at, entriesFrom, index, member, Node, term } from "./support/Fixture.ts"

const vote = {
  _tag: "Vote",
  from: member(2),
  term: term(1),
  last: at(0, 0),
  isTransfer: false
} as const

describe("campaigning", () => {
  it("is not allowed for a learner or a non-member", () => {
    for (const id of [4, 9]) {
      const node = new Node({ id: member(id), learners: [4] })
      node.raft.campaign()
      node.tick(50)
      expect(node.status).toMatchObject({ role: "Follower", term: 0 })
    }
  })

  it("can win a learner's vote, since the learner may have been promoted", () => {
    const node = new Node({ id: member(4), learners: [4] })
    expect(node.receive(vote)).toMatchObject([{ granted: true }])
  })

  it("is not allowed while a committed membership change is unapplied", () => {
    const change = { ...at(1, 1), kind: "membership", data: new Uint8Array(0) } as const
    const node = new Node({
      stored: [change],
      hardState: { term: term(1), commit: index(1) },
      committedBytesPerReadyMax: 0
    })
    node.raft.campaign()
    expect(node.status.role).toBe("Follower")
  })

  it("waits until a large backlog of committed entries is applied", () => {
    const terms = Array.from({ length: 5_000 }, () => 1)
    const node = new Node({
      stored: entriesFrom(1, ...terms),
      hardState: { term: term(1), commit: index(terms.length) }
    })
    node.raft.campaign()
    expect(node.status.role).toBe("Follower")
    node.work()
    node.raft.campaign()
    expect(node.status.role).toBe("Candidate")
  })

  it("waits until a pending snapshot is installed", () => {
    const node = new Node()
    const { membership } = node.status
    const snapshot = { ...at(1, 5), membership }
    node.raft.step({
      _tag: "InstallSnapshot",
      from: member(2),
      to: node.id,
      term: term(1),
      snapshot
    })
    node.raft.campaign()
    expect(node.status.role).toBe("Follower")
    node.work()
    node.raft.campaign()
    expect(node.status.role).toBe("Candidate")
  })
})
