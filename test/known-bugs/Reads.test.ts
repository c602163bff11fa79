/** Bugs of other Raft implementations in linearizable reads. `README.md` describes each bug. */
import { expect, it } from "vitest"
import { Group, readsOf } from "./Group.ts"

function read(group: Group, id: number, requestId: bigint): void {
  expect(group.node(id).raft.readIndex(requestId)).toBe(true)
  group.settle()
}

/** Pauses and cuts off leader 1, while members 2 and 3 elect member 2 and commit a write. */
function replaceLeader(group: Group): void {
  group.partition(1)
  group.tick(12, [2, 3])
  group.write(2, "new")
  expect(group.leaders).toEqual([1, 2])
}

// https://github.com/etcd-io/etcd/issues/7331
it("a new leader holds a read until it has committed an entry of its term", () => {
  const group = Group.led(3)
  group.isCut = (message) => "commit" in message && message.commit >= 2
  group.write(1, "acknowledged")
  group.isCut = ({ _tag, from, to }) => from === 1 || to === 1 || _tag === "AppendResponse"
  group.tick(12, [2, 3])
  expect(group.node(2).status).toMatchObject({ role: "Leader", commit: 1 })
  read(group, 2, 1n)
  expect(readsOf(group.node(2))).toEqual([])
  group.partition(1)
  group.tick(1, [2])
  expect(readsOf(group.node(2))).toEqual([{ requestId: 1n, index: 3 }])
})

// https://github.com/specula-org/specula-case-studies/blob/2be08a1/systems/etcd/overview.md
// https://github.com/specula-org/specula-case-studies/blob/2ea07e1/systems/nebula/overview.md
// https://github.com/specula-org/specula-case-studies/blob/2ea07e1/systems/async-raft/overview.md
it("a leader that was replaced without noticing confirms no read", () => {
  const group = Group.led(3)
  replaceLeader(group)
  read(group, 1, 1n)
  expect(readsOf(group.node(1))).toEqual([])
})

// https://github.com/etcd-io/etcd/issues/20418
it("late heartbeat responses for a retried read confirm no newer read", () => {
  const group = Group.led(3)
  group.isCut = ({ _tag, from }) => _tag === "HeartbeatResponse" && from === 3
  read(group, 1, 1n)
  const lateResponses = [...group.lost]
  replaceLeader(group)
  read(group, 1, 2n)
  read(group, 1, 1n)
  group.deliver(lateResponses)
  expect(readsOf(group.node(1))).toEqual([{ requestId: 1n, index: 1 }])
})

// https://github.com/specula-org/specula-case-studies/blob/2ea07e1/systems/async-raft/overview.md
it("a deposed leader drops its pending reads", () => {
  const group = Group.led(3)
  group.isCut = ({ _tag }) => _tag === "HeartbeatResponse"
  read(group, 1, 1n)
  const lateResponses = [...group.lost]
  replaceLeader(group)
  group.heal()
  group.tick(1, [1])
  group.deliver(lateResponses)
  expect(readsOf(group.node(1))).toEqual([])
})

// https://github.com/specula-org/specula-case-studies/blob/2be08a1/systems/etcd/overview.md
it("a leader that has removed itself confirms no read", () => {
  const group = Group.led(2)
  group.change(1, [["remove", 1]])
  // The remaining voter needs no other member to elect itself and to commit.
  group.partition(1)
  group.tick(12, [2])
  group.write(2, "new")
  group.node(1).raft.readIndex(1n)
  group.settle()
  expect(group.leaders).toEqual([2])
  expect(readsOf(group.node(1))).toEqual([])
})

// https://github.com/specula-org/specula-case-studies/blob/2ea07e1/systems/scylla/overview.md
it("a voter that is being demoted to a learner still counts towards the quorum for reads", () => {
  const group = Group.led(4, { voters: [1, 2, 3], learners: [4] })
  group.change(
    1,
    [
      ["addLearner", 3],
      ["addVoter", 4]
    ],
    "explicit"
  )
  group.partition(2)
  read(group, 1, 1n)
  expect(readsOf(group.node(1))).toEqual([{ requestId: 1n, index: 2 }])
})
