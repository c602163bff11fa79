/**
 * Bugs of other Raft implementations in membership changes and leadership transfers. `README.md` describes
 * each bug.
 */
import { expect, it } from "vitest"
import * as Membership from "../../src/domain/replication/raft/Membership.ts"
import { draft, member, type Node, only } from "../domain/replication/raft/support/Fixture.ts"
import { electionTicksMax, Group, proposeChange, writesOf } from "./Group.ts"

const isJoint = (node: Node) => Membership.isJoint(node.status.membership)

const changesOf = (node: Node) => node.entries().filter(({ kind }) => kind === "membership")

/** Keeps the members from learning that the leader has committed `index`. */
function hideCommit(group: Group, index: number): void {
  group.isCut = (message) => "commit" in message && message.commit >= index
}

// https://github.com/etcd-io/etcd/issues/7280
// https://github.com/etcd-io/raft/issues/234
it("a member does not campaign before it has applied a committed membership change", () => {
  const group = Group.led(3)
  group.change(1, [["addVoter", 4]])
  const node = group.restart(2)
  expect(node.status).toMatchObject({ commit: 2, applied: 0, membership: { voters: [1, 2, 3] } })
  node.raft.campaign()
  expect(node.status.role).toBe("Follower")
  node.work()
  node.raft.campaign()
  expect(only("PreVote", node.work()).map(({ to }) => to)).toEqual([1, 3, 4])
})

// https://github.com/etcd-io/etcd/issues/11284
it("members that missed the commit of two removals elect no second leader", () => {
  const group = Group.led(3)
  hideCommit(group, 2)
  group.change(1, [["remove", 3]])
  hideCommit(group, 3)
  group.change(1, [["remove", 2]])
  expect(group.node(1).status.membership.voters).toEqual([1])
  group.partition(1)
  group.restart(2)
  group.restart(3)
  group.tick(electionTicksMax)
  expect([group.node(2).status.term, group.node(3).status.term]).toEqual([1, 1])
})

// https://github.com/specula-org/specula-case-studies/blob/2ea07e1/systems/nuraft/overview.md
// https://github.com/specula-org/specula-case-studies/blob/2be08a1/systems/etcd/overview.md
it("a second membership change is refused until the first is applied", () => {
  const group = Group.led(3)
  const leader = group.node(1)
  group.isCut = ({ _tag }) => _tag === "AppendResponse"
  group.change(1, [["addVoter", 4]])
  const refusal = { _tag: "MembershipChangeRefused", reason: "pending" }
  expect(proposeChange(leader, [["update", 2]])).toEqual(refusal)
  leader.raft.step(group.lost[0]!)
  expect(leader.status).toMatchObject({ commit: 2, applied: 1 })
  expect(proposeChange(leader, [["addVoter", 5]])).toEqual(refusal)
})

// https://github.com/specula-org/specula-case-studies/blob/2ea07e1/systems/ra/overview.md
// https://github.com/specula-org/specula-case-studies/blob/2ea07e1/systems/willemt-raft/overview.md
it("a membership change that a new leader overwrites has no effect, and blocks no later change", () => {
  const group = Group.led(3)
  group.partition(1)
  group.change(1, [["remove", 3]])
  group.tick(electionTicksMax)
  group.heal()
  group.tick(1)
  expect(changesOf(group.node(1))).toEqual([])
  expect(group.node(1).status.membership.voters).toEqual([1, 2, 3])
  group.node(2).raft.transferLeadership(member(1))
  group.settle()
  group.change(1, [["addLearner", 4]])
  expect(group.node(3).status.membership.learners).toEqual([4])
})

// https://github.com/specula-org/specula-case-studies/blob/2ea07e1/systems/braft/overview.md
it("an uncommitted removal of a voter does not shrink the quorum for earlier entries", () => {
  const group = Group.led(4)
  group.partition(1, 2)
  group.write(1, "a")
  group.change(1, [["remove", 4]])
  expect(group.node(1).status.commit).toBe(1)
})

// https://github.com/specula-org/specula-case-studies/blob/2ea07e1/systems/async-raft/overview.md
it("a promoted learner counts towards the quorum", () => {
  const group = Group.led(3, { voters: [1, 2], learners: [3] })
  group.change(1, [["addVoter", 3]])
  group.partition(2)
  group.write(1, "a")
  expect(writesOf(group.node(1))).toEqual(["a"])
})

// https://github.com/etcd-io/raft/commit/abb533c
it("a learner that missed its promotion still votes", () => {
  const group = Group.led(3, { voters: [1, 2], learners: [3] })
  group.partition(3)
  group.change(1, [["addVoter", 3]])
  group.partition(1)
  group.tick(electionTicksMax)
  expect(group.leaders).toEqual([2])
})

// https://github.com/specula-org/specula-case-studies/blob/2ea07e1/systems/async-raft/overview.md
it("a leader stops sending to a member that was removed while unreachable", () => {
  const group = Group.led(3)
  group.partition(3)
  group.change(1, [["remove", 3]])
  group.lost.length = 0
  group.write(1, "a")
  group.tick(5, [1])
  expect(group.lost).toEqual([])
})

// https://github.com/etcd-io/raft/commit/72d62a1
// https://github.com/specula-org/specula-case-studies/blob/2be08a1/systems/tikv/overview.md
it("the remaining members elect a new leader after the leader removes itself", () => {
  const group = Group.led(3)
  group.change(1, [["remove", 1]])
  group.tick(electionTicksMax)
  expect(group.leaders).toEqual([2])
})

// https://github.com/etcd-io/raft/commit/fdf77ae
it("the last voter cannot be removed", () => {
  expect(proposeChange(Group.led(1).node(1), [["remove", 1]])).toEqual({
    _tag: "MembershipChangeRefused",
    reason: "allVotersRemoved"
  })
})

// https://github.com/etcd-io/raft/commit/816fc51
// https://github.com/specula-org/specula-case-studies/blob/2be08a1/systems/etcd/overview.md
it("a removed member ignores a late TimeoutNow of a leadership transfer", () => {
  const group = Group.led(3)
  group.isCut = ({ _tag }) => _tag === "TimeoutNow"
  group.node(1).raft.transferLeadership(member(3))
  group.tick(10)
  group.change(1, [["remove", 3]])
  const request = only("TimeoutNow", group.lost)[0]!
  expect(group.node(3).receive(request)).toEqual([])
  // After a restart, the removal is committed but not applied yet.
  expect(group.restart(3).receive(request)).toEqual([])
})

// https://github.com/etcd-io/etcd/issues/12136
// https://github.com/specula-org/specula-case-studies/blob/2be08a1/systems/tikv/overview.md
it("a new leader leaves the joint configuration that its predecessor entered", () => {
  const group = Group.led(4, { voters: [1, 2, 3], learners: [4] })
  group.isCut = (message) =>
    message._tag === "Append" && message.entries.some(({ index }) => index > 2)
  group.change(1, [["addVoter", 4]], "implicit")
  expect(isJoint(group.node(2))).toBe(true)
  group.partition(1)
  group.tick(electionTicksMax)
  expect(group.leaders).toEqual([2])
  expect(isJoint(group.node(2))).toBe(false)
})

// https://github.com/etcd-io/raft/commit/bd3c759
// https://github.com/etcd-io/etcd/pull/14538
it("a leader proposes only one entry to leave a joint configuration, and replicates it without waiting for a tick", () => {
  const group = Group.led(3, { committedBytesPerReadyMax: 1 })
  const leader = group.node(1)
  proposeChange(leader, [["addLearner", 4]], "implicit")
  leader.raft.propose([draft("a"), draft("b")])
  group.settle()
  expect(changesOf(leader)).toHaveLength(2)
  expect(group.node(2).status).toMatchObject({ applied: 5, membership: { votersOutgoing: [] } })
})

// https://github.com/etcd-io/raft/blob/cdfbeed/raft.go
it("an idle group leaves a joint configuration after a failed leadership transfer", () => {
  const group = Group.led(3)
  group.partition(3)
  proposeChange(group.node(1), [["addLearner", 4]], "implicit")
  group.node(1).raft.transferLeadership(member(3))
  group.settle()
  expect(isJoint(group.node(1))).toBe(true)
  group.tick(electionTicksMax)
  expect(isJoint(group.node(1))).toBe(false)
})

// https://github.com/hashicorp/raft/issues/696
it("a leader that was deposed during a leadership transfer accepts writes when it leads again", () => {
  const group = Group.led(3)
  group.partition(3)
  group.write(1, "a")
  group.node(1).raft.transferLeadership(member(3))
  // Member 2 campaigns before the transfer has timed out, and then hands the leadership back.
  const { term } = group.node(1).status
  group.deliver([{ _tag: "TimeoutNow", from: member(1), to: member(2), term }])
  expect(group.leaders).toEqual([2])
  group.node(2).raft.transferLeadership(member(1))
  group.settle()
  group.write(1, "b")
  expect(writesOf(group.node(2))).toEqual(["a", "b"])
})

// https://github.com/specula-org/specula-case-studies/blob/2ea07e1/systems/ra/overview.md
// https://github.com/databendlabs/openraft/issues/2088
it("a leader refuses writes during a leadership transfer, and accepts them once the transfer has failed", () => {
  const group = Group.led(3)
  group.partition(3)
  group.node(1).raft.transferLeadership(member(3))
  expect(group.node(1).raft.propose([draft("a")])).toMatchObject({ _tag: "TransferInProgress" })
  group.tick(10)
  group.write(1, "b")
  expect(writesOf(group.node(2))).toEqual(["b"])
})
