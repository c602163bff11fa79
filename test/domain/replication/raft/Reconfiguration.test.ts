/** How a membership change affects a running group (Raft thesis §4). */
import { describe, expect, it } from "vitest"
import * as Membership from "../../../../src/domain/replication/raft/Membership.ts"
import * as MembershipChange from "../../../../src/domain/replication/raft/MembershipChange.ts"
import { draft, index, member, members, Node, only, type Start, term } from "./support/Fixture.ts"

type Steps = Array<[MembershipChange.Step["action"], number]>

const propose = (node: Node, transition: MembershipChange.Transition, ...steps: Steps) => {
  const data = MembershipChange.encode({
    transition,
    steps: steps.map(([action, id]) => ({ action, member: member(id) })),
    context: new Uint8Array(0)
  })
  return node.raft.propose([{ kind: "membership", data }])
}

/** Proposes a change, and lets the members acknowledge it. */
const change = (node: Node, transition: MembershipChange.Transition, ...steps: Steps) => {
  const proposed = propose(node, transition, ...steps)
  if (proposed._tag !== "Appended") throw new Error(JSON.stringify(proposed))
  node.work()
  node.acknowledgeAll()
}

const leading = (start: Start = {}) => new Node(start).lead()

describe("a membership change", () => {
  it("takes effect when it is applied, not before", () => {
    const node = leading()
    propose(node, "auto", ["addVoter", 4])
    node.work()
    expect(node.status.membership.voters).toEqual([1, 2, 3])
    node.acknowledge(2, 2)
    expect(node.status.membership.voters).toEqual([1, 2, 3, 4])
  })

  it("that adds a member makes the leader send it an append as soon as the change is applied", () => {
    const node = leading()
    propose(node, "auto", ["addVoter", 4])
    node.work()
    const sent = node.acknowledge(2, 2)
    expect(only("Append", sent).filter(({ to }) => to === 4)).toHaveLength(1)
    expect(node.status.progress.get(member(4))).toMatchObject({ match: 0, isRecentlyActive: true })
  })

  it("that adds a voter raises the quorum", () => {
    const node = leading()
    change(node, "auto", ["addVoter", 4])
    node.propose("a")
    node.acknowledge(2, 3)
    expect(node.status.commit).toBe(2)
    node.acknowledge(4, 3)
    expect(node.status.commit).toBe(3)
  })

  it("that removes a voter makes the leader commit the entries that the smaller quorum already holds", () => {
    const node = leading({ voters: [1, 2] })
    propose(node, "auto", ["remove", 2])
    node.work()
    node.propose("a")
    expect(node.status.commit).toBe(1)
    node.acknowledge(2, 2)
    expect(node.status).toMatchObject({ commit: 3, membership: { voters: [1] } })
  })

  it("that commits entries by shrinking the quorum makes the leader send the new commit index to the followers", () => {
    const node = leading({ voters: [1, 2, 3, 4] })
    propose(node, "auto", ["remove", 4])
    node.work()
    node.propose("a")
    node.acknowledge(2, 3)
    const sent = only("Append", node.acknowledge(3, 2))
    expect(node.status.commit).toBe(3)
    expect(sent.filter(({ commit }) => commit === 3).map(({ to }) => to)).toEqual([2, 3])
  })

  it("that adds a learner replicates to it, but does not count it in the quorum", () => {
    const node = leading({ voters: [1, 2, 3] })
    change(node, "auto", ["addLearner", 4])
    node.acknowledge(4, 2)
    const appends = only("Append", node.propose("a"))
    expect(appends.map(({ to }) => to)).toEqual([2, 3, 4])
    expect(node.status.commit).toBe(2)
    node.acknowledge(4, 3)
    expect(node.status.commit).toBe(2)
  })

  it("keeps a learner's replication progress when it promotes the learner", () => {
    const node = leading()
    change(node, "auto", ["addLearner", 4])
    node.acknowledge(4, 2)
    change(node, "auto", ["addVoter", 4])
    expect(node.status.membership).toEqual(Membership.make(members(1, 2, 3, 4)))
    expect(node.status.progress.get(member(4))).toMatchObject({ match: 3 })
  })

  it("that removes a member makes the leader stop tracking its progress and ignore its acknowledgements", () => {
    const node = leading()
    change(node, "auto", ["remove", 3])
    expect([...node.status.progress.keys()]).toEqual([1, 2])
    expect(node.acknowledge(3, 9)).toEqual([])
  })

  it("that removes the target of a pending leadership transfer cancels the transfer", () => {
    const node = leading()
    propose(node, "auto", ["remove", 3])
    node.work()
    node.raft.transferLeadership(member(3))
    expect(node.status.transferee).toBe(3)
    node.acknowledge(2, 2)
    expect(node.status.transferee).toBeUndefined()
  })
})

describe("a joint configuration", () => {
  it("commits an entry only once a majority of both the old and the new voters holds it", () => {
    const node = leading({ voters: [1, 2, 3] })
    change(node, "explicit", ["addVoter", 4], ["addVoter", 5], ["remove", 2], ["remove", 3])
    expect(node.status.membership).toMatchObject({
      voters: [1, 4, 5],
      votersOutgoing: [1, 2, 3],
      autoLeave: false
    })
    node.propose("a")
    node.acknowledge(4, 3)
    node.acknowledge(5, 3)
    expect(node.status.commit).toBe(2)
    node.acknowledge(2, 3)
    expect(node.status.commit).toBe(3)
  })

  it("that was entered with the transition `explicit` lasts until another membership change ends it", () => {
    const node = leading()
    change(node, "explicit", ["remove", 3])
    node.tick(5)
    expect(Membership.isJoint(node.status.membership)).toBe(true)
    change(node, "auto")
    expect(node.status.membership).toEqual(Membership.make(members(1, 2)))
  })

  it("that was entered with the transition `implicit` is ended automatically by the leader", () => {
    const node = leading()
    propose(node, "implicit", ["addVoter", 4])
    node.work()
    node.acknowledge(2, 2)
    expect(Membership.isJoint(node.status.membership)).toBe(true)
    expect(node.entries().at(-1)).toMatchObject({ index: 3, kind: "membership" })
    node.acknowledgeAll()
    expect(node.status.membership).toEqual(Membership.make(members(1, 2, 3, 4)))
  })

  it("is ended by the next leader if the previous leader did not end it", () => {
    const membership: Membership.Membership = {
      ...Membership.make(members(1, 2, 3, 4)),
      votersOutgoing: members(1, 2, 3),
      autoLeave: true
    }
    const node = leading({ membership })
    node.acknowledgeAll()
    expect(node.status.membership).toEqual(Membership.make(members(1, 2, 3, 4)))
  })

  it.each(["expires", "is cancelled"])(
    "is ended without a further client write if a pending leadership transfer %s",
    (end) => {
      const node = leading()
      propose(node, "implicit", ["addVoter", 4])
      node.work()
      node.raft.transferLeadership(member(3))
      node.acknowledge(2, 2)
      if (end === "is cancelled") node.raft.transferLeadership(node.id)
      node.tick(30)
      expect(node.status.lastIndex).toBe(3)
      node.acknowledgeAll()
      expect(Membership.isJoint(node.status.membership)).toBe(false)
    }
  )

  it("is not ended during a leadership transfer, but is ended after the transfer times out and a write follows", () => {
    const node = leading()
    propose(node, "implicit", ["addVoter", 4])
    node.work()
    node.raft.transferLeadership(member(3))
    node.acknowledge(2, 2)
    expect(node.status.lastIndex).toBe(2)
    node.tick(10)
    node.propose("a")
    node.acknowledgeAll()
    node.acknowledgeAll()
    expect(Membership.isJoint(node.status.membership)).toBe(false)
  })
})

describe("a leader that is removed from the voters", () => {
  const removed = (stepDownOnRemoval: boolean) => {
    const node = leading({ stepDownOnRemoval })
    propose(node, "auto", ["remove", 1])
    node.work()
    node.propose("a")
    node.acknowledge(2, 2)
    node.acknowledge(3, 2)
    return node
  }

  it("steps down when it applies its removal, after sending the commit index to the others", () => {
    const node = removed(true)
    expect(node.status).toMatchObject({ role: "Follower", leader: undefined, commit: 2 })
    expect(only("Append", node.sent).filter(({ commit }) => commit === 2)).not.toEqual([])
    node.tick(50)
    expect(node.status.role).toBe("Follower")
  })

  it("keeps leading if stepDownOnRemoval is off, but does not count itself in the quorum", () => {
    const node = removed(false)
    expect(node.status).toMatchObject({ role: "Leader", commit: 2 })
    node.acknowledge(2, 3)
    expect(node.status.commit).toBe(2)
    node.acknowledge(3, 3)
    expect(node.status.commit).toBe(3)
    expect(node.raft.propose([draft("b")])._tag).toBe("NotMember")
  })

  it("steps down even if it stays in the group as a learner", () => {
    const node = leading()
    change(node, "auto", ["addLearner", 1])
    expect(node.status).toMatchObject({ role: "Follower", membership: { learners: [1] } })
  })
})

describe("a joining node with an empty configuration", () => {
  it("does not campaign until the leader's snapshot lists it as a voter", () => {
    const node = new Node({ id: member(4), membership: Membership.empty })
    node.tick(100)
    expect(node.status).toMatchObject({ role: "Follower", term: 0 })
    const membership = Membership.make(members(1, 2, 3, 4))
    node.receive({
      _tag: "InstallSnapshot",
      from: member(1),
      term: term(3),
      snapshot: { index: index(7), term: term(2), membership }
    })
    node.tick(10)
    expect(node.status).toMatchObject({ role: "Candidate", term: 4, membership })
  })
})
