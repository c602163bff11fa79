/** Leadership transfer (Raft thesis §3.10). */
import { describe, expect, it } from "vitest"
import { cluster, draft, member, Node, only, settle } from "./support/Fixture.ts"

const ledCluster = (options = {}) => {
  const nodes = cluster(3, options)
  nodes[0]!.raft.campaign()
  settle(nodes)
  return nodes as [Node, Node, Node]
}

describe("transferLeadership", () => {
  it.each([{}, { checkQuorum: true, preVote: true }])(
    "makes an up-to-date voter the leader at once, with the Raft options %o",
    (options) => {
      const nodes = ledCluster(options)
      nodes[0].raft.transferLeadership(member(2))
      settle(nodes)
      expect(nodes.map(({ status }) => [status.role, status.leader, status.term])).toEqual([
        ["Follower", 2, 2],
        ["Leader", 2, 2],
        ["Follower", 2, 2]
      ])
    }
  )

  it("makes the target the leader even if it is called on a follower", () => {
    const nodes = ledCluster()
    nodes[2].raft.transferLeadership(member(2))
    settle(nodes)
    expect(nodes[1].status.role).toBe("Leader")
  })

  it("sends TimeoutNow to a lagging target only once the target has caught up", () => {
    const nodes = ledCluster()
    const [leader, slow] = nodes
    leader.propose("a")
    leader.acknowledge(3, 2)
    leader.raft.transferLeadership(member(2))
    expect(only("TimeoutNow", leader.work())).toEqual([])
    expect(only("TimeoutNow", leader.acknowledge(2, 2))).toMatchObject([{ to: slow.id }])
  })

  it("sends TimeoutNow again if the first message to the target was lost", () => {
    const nodes = ledCluster()
    nodes[0].raft.transferLeadership(member(2))
    expect(only("TimeoutNow", nodes[0].work())).toHaveLength(1)
    nodes[0].raft.tick()
    settle(nodes)
    expect(nodes[1].status.role).toBe("Leader")
  })

  it("is abandoned after an election time-out, and the leader accepts proposals again", () => {
    const node = new Node().lead()
    node.raft.transferLeadership(member(2))
    expect(node.status.transferee).toBe(2)
    node.tick(9)
    expect(node.raft.propose([draft("a")])._tag).toBe("TransferInProgress")
    node.tick()
    expect(node.status.transferee).toBeUndefined()
    expect(node.raft.propose([draft("a")])._tag).toBe("Appended")
  })

  it("switches to a new target, and ignores a repeated request for the same target", () => {
    const node = new Node().lead()
    node.raft.transferLeadership(member(2))
    expect(only("TimeoutNow", node.work())).toHaveLength(1)
    node.raft.transferLeadership(member(2))
    expect(only("TimeoutNow", node.work())).toHaveLength(0)
    node.raft.transferLeadership(member(3))
    expect(only("TimeoutNow", node.work())).toMatchObject([{ to: 3 }])
    expect(node.status.transferee).toBe(3)
  })

  it("to the leader itself cancels a pending transfer", () => {
    const node = new Node().lead()
    node.raft.transferLeadership(member(2))
    node.raft.transferLeadership(member(1))
    expect(node.status.transferee).toBeUndefined()
  })

  it.each([4, 9])("is ignored if the target is a learner or a non-member: node %i", (to) => {
    const node = new Node({ learners: [4] }).lead()
    node.raft.transferLeadership(member(to))
    expect(node.work()).toEqual([])
    expect(node.status.transferee).toBeUndefined()
  })
})
