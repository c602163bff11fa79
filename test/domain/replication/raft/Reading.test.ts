/** Linearizable reads (Raft thesis §6.4). */
import { describe, expect, it } from "vitest"
import * as MembershipChange from "../../../../src/domain/replication/raft/MembershipChange.ts"
import { cluster, entriesFrom, index, member, Node, only, settle, term } from "./support/Fixture.ts"

const answers = (node: Node) => node.readies.flatMap(({ readStates }) => readStates)

const confirm = (node: Node, from: number, readPosition: number) =>
  node.receive({
    _tag: "HeartbeatResponse",
    from: member(from),
    term: node.status.term,
    readPosition
  })

describe("a readIndex request", () => {
  it("returns the commit index from the time of the request, once a quorum has answered a heartbeat", () => {
    const node = new Node({ voters: [1, 2, 3, 4, 5] }).lead()
    expect(node.raft.readIndex(7n)).toBe(true)
    const heartbeats = only("Heartbeat", node.work())
    expect(heartbeats.map(({ readPosition }) => readPosition)).toEqual([1, 1, 1, 1])
    node.propose("a")
    node.acknowledgeAll()
    confirm(node, 2, 1)
    expect(answers(node)).toEqual([])
    confirm(node, 3, 1)
    expect(answers(node)).toEqual([{ requestId: 7n, index: 1 }])
  })

  it("is confirmed by its own or a later heartbeat round, but never by an earlier round", () => {
    const node = new Node().lead()
    for (const requestId of [1n, 2n, 3n]) node.raft.readIndex(requestId)
    node.work()
    confirm(node, 2, 2)
    expect(answers(node).map(({ requestId }) => requestId)).toEqual([1n, 2n])
    node.raft.readIndex(4n)
    node.work()
    confirm(node, 3, 3)
    expect(answers(node).map(({ requestId }) => requestId)).toEqual([1n, 2n, 3n])
    confirm(node, 3, 4)
    expect(answers(node).map(({ requestId }) => requestId)).toEqual([1n, 2n, 3n, 4n])
  })

  it("is carried by every heartbeat until a quorum confirms it", () => {
    const node = new Node().lead()
    node.raft.readIndex(1n)
    node.work()
    expect(only("Heartbeat", node.tick()).map((each) => each.readPosition)).toEqual([1, 1])
    confirm(node, 2, 1)
    expect(only("Heartbeat", node.tick()).map((each) => each.readPosition)).toEqual([0, 0])
  })

  it("is not confirmed by a heartbeat response that refers to no read (readPosition 0)", () => {
    const node = new Node().lead()
    node.raft.readIndex(1n)
    node.work()
    confirm(node, 2, 0)
    expect(answers(node)).toEqual([])
  })

  it("on a leader that was removed waits for confirmation from the only remaining voter", () => {
    const node = new Node({ voters: [1, 2], stepDownOnRemoval: false }).lead()
    const change = { transition: "auto", context: new Uint8Array(0) } as const
    const data = MembershipChange.encode({
      ...change,
      steps: [{ action: "remove", member: node.id }]
    })
    node.raft.propose([{ kind: "membership", data }])
    node.work()
    node.acknowledgeAll()
    expect(node.status).toMatchObject({ role: "Leader", membership: { voters: [2] } })
    node.raft.readIndex(1n)
    node.work()
    expect(answers(node)).toEqual([])
    confirm(node, 2, 1)
    expect(answers(node)).toEqual([{ requestId: 1n, index: 2 }])
  })

  it("waits until a new leader has committed an entry of its own term", () => {
    const node = new Node({ stored: entriesFrom(1, 1), hardState: { term: term(1) } })
    node.raft.campaign()
    node.work()
    node.grantAll()
    node.raft.readIndex(1n)
    expect(only("Heartbeat", node.work())).toEqual([])
    expect(only("Heartbeat", node.acknowledge(2, 2)).map((each) => each.readPosition)).toEqual([
      1, 1
    ])
    confirm(node, 2, 1)
    expect(answers(node)).toEqual([{ requestId: 1n, index: 2 }])
  })

  it("is answered at once by a group's only voter, but only after it has committed an entry of its own term", () => {
    const node = new Node({
      voters: [1],
      stored: entriesFrom(1, 1, 1),
      hardState: { term: term(1), commit: index(1) }
    })
    node.raft.campaign()
    node.workOnce()
    expect(node.status).toMatchObject({ role: "Leader", commit: 1 })
    node.raft.readIndex(1n)
    node.work()
    expect(answers(node)).toEqual([{ requestId: 1n, index: 3 }])
    node.raft.readIndex(2n)
    node.work()
    expect(answers(node)).toHaveLength(2)
  })

  it("is answered by a group's only voter without a heartbeat to the learners", () => {
    const node = new Node({ voters: [1], learners: [2] }).lead()
    node.raft.readIndex(1n)
    expect(only("Heartbeat", node.work())).toEqual([])
    expect(answers(node)).toHaveLength(1)
  })

  it("is answered on any member, including a follower and a learner", () => {
    const nodes = [...cluster(3, { learners: [4] }), new Node({ id: member(4), learners: [4] })]
    nodes[0]!.raft.campaign()
    settle(nodes)
    for (const node of nodes) expect(node.raft.readIndex(BigInt(node.id))).toBe(true)
    settle(nodes)
    for (const node of nodes) {
      expect(answers(node)).toEqual([{ requestId: BigInt(node.id), index: 1 }])
    }
  })

  const ask = (node: Node, from: number) =>
    node.receive({
      _tag: "ReadIndex",
      from: member(from),
      to: node.id,
      request: { requester: member(from), requestId: 1n }
    })

  it("from a follower is answered without a heartbeat round if that follower and the leader form a quorum", () => {
    const node = new Node().lead()
    const sent = ask(node, 2)
    expect(only("Heartbeat", sent)).toEqual([])
    expect(only("ReadIndexResponse", sent)).toMatchObject([{ to: 2, index: 1, requestId: 1n }])
  })

  it("needs a heartbeat round if leader and requester are not a quorum of voters", () => {
    const five = new Node({ voters: [1, 2, 3, 4, 5] }).lead()
    const learner = new Node({ voters: [1, 2, 3], learners: [4] }).lead()
    for (const [node, from] of [
      [five, 2],
      [learner, 4]
    ] as const) {
      const sent = ask(node, from)
      expect(only("ReadIndexResponse", sent)).toEqual([])
      expect(only("Heartbeat", sent)).toHaveLength(node.status.progress.size - 1)
    }
  })

  it("from a follower does not count as that follower's confirmation of the leader's other pending reads", () => {
    const node = new Node().lead()
    node.raft.readIndex(7n)
    node.work()
    ask(node, 2)
    expect(answers(node)).toEqual([])
  })

  it("is refused while no leader is known", () => {
    const node = new Node()
    expect(node.raft.readIndex(1n)).toBe(false)
    node.raft.campaign()
    expect(node.raft.readIndex(1n)).toBe(false)
  })

  it("is never answered by a leader that was replaced", () => {
    const nodes = cluster(3)
    const [old, next] = nodes as [Node, Node, Node]
    old.raft.campaign()
    settle(nodes)
    next.raft.campaign()
    settle(nodes, ({ from, to }) => from === old.id || to === old.id)
    next.propose("a")
    next.acknowledge(3, 3)
    old.raft.readIndex(1n)
    settle(nodes)
    expect(answers(old)).toEqual([])
  })

  it("is answered without a quorum under the planted bug readsWithoutQuorum", () => {
    const node = new Node({ plantedBug: "readsWithoutQuorum" }).lead()
    node.raft.readIndex(1n)
    node.work()
    expect(answers(node)).toHaveLength(1)
  })
})

it("a leader's answersFromNow reports which members have answered a heartbeat sent after the call, and reports none once the term ends", () => {
  const node = new Node().lead()
  node.raft.readIndex(1n)
  const hasAnswered = node.raft.answersFromNow()
  node.raft.readIndex(2n)
  node.work()
  confirm(node, 2, 1)
  confirm(node, 3, 2)
  expect([hasAnswered(member(2)), hasAnswered(member(3))]).toEqual([false, true])
  node.receive({ _tag: "HeartbeatResponse", from: member(2), term: term(99), readPosition: 0 })
  expect(hasAnswered(member(3))).toBe(false)
})
