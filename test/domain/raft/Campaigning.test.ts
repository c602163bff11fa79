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

describe("who may campaign", () => {
  it("not a learner, and not a node that is no member", () => {
    for (const id of [4, 9]) {
      const node = new Node({ id: member(id), learners: [4] })
      node.raft.campaign()
      node.tick(50)
      expect(node.status).toMatchObject({ role: "Follower", term: 0 })
    }
  })

  it("but a learner votes: the candidate may know that it was promoted", () => {
    const node = new Node({ id: member(4), learners: [4] })
    expect(node.receive(vote)).toMatchObject([{ granted: true }])
  })

  it("not one with a committed change of the membership to apply", () => {
    const change = { ...at(1, 1), kind: "membership", data: new Uint8Array(0) } as const
    const node = new Node({
      stored: [change],
      hardState: { term: term(1), commit: index(1) },
      committedBytesPerReadyMax: 0
    })
    node.raft.campaign()
    expect(node.status.role).toBe("Follower")
  })

  it("not one with more to apply than it can look through in a turn, until it has", () => {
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

  it("not one that has a snapshot to install", () => {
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
