/** Bugs of other Raft implementations in replication and snapshots. `README.md` describes each bug. */
import { expect, it } from "vitest"
import * as Membership from "../../src/domain/replication/raft/Membership.ts"
import {
  append,
  at,
  entriesFrom,
  index,
  member,
  members,
  Node,
  only,
  term
} from "../domain/replication/raft/support/Fixture.ts"
import { electionTicksMax, Group, writesOf } from "./Group.ts"

const progressOf = (leader: Node, id: number) => leader.status.progress.get(member(id))

/** Returns a group whose leader has compacted the entries 2 and 3, which member `id` lacks. */
function withLaggard(id: number): Group {
  const group = Group.led(3)
  group.partition(id)
  group.write(1, "a", "b")
  group.compact(1)
  group.heal()
  return group
}

// https://github.com/specula-org/specula-case-studies/blob/2ea07e1/systems/goraft/overview.md
it("an entry of an earlier term is not committed by counting its copies", () => {
  const leader = new Node({ stored: entriesFrom(1, 1, 2), hardState: { term: term(3) } })
  leader.raft.campaign()
  leader.work()
  leader.grantAll()
  leader.acknowledge(2, 2)
  expect(leader.status.commit).toBe(0)
  leader.acknowledge(2, 3)
  expect(leader.status.commit).toBe(3)
})

// https://github.com/specula-org/specula-case-studies/blob/2ea07e1/systems/raft-java/overview.md
it("a late heartbeat does not lower the commit index", () => {
  const group = Group.led(3)
  group.isCut = ({ _tag }) => _tag === "Heartbeat"
  group.tick(1)
  group.write(1, "a")
  group.deliver(group.lost)
  expect(group.node(2).log.hardState.commit).toBe(2)
  expect(writesOf(group.node(2))).toEqual(["a"])
})

// https://github.com/specula-org/specula-case-studies/blob/2ea07e1/systems/raft-java/overview.md
// https://github.com/specula-org/specula-case-studies/blob/4ef2ac7/aeron/spec/confirmed-bugs.md
it("a late acknowledgement does not lower the match index", () => {
  const group = Group.led(3)
  group.isCut = ({ _tag }) => _tag === "AppendResponse"
  group.write(1, "a")
  group.heal()
  group.write(1, "b")
  group.isCut = () => true
  group.deliver([...group.lost])
  expect(progressOf(group.node(1), 2)?.match).toBe(3)
})

// https://github.com/specula-org/specula-case-studies/blob/2ea07e1/systems/async-raft/overview.md
it("a follower commits nothing from an append that does not match its log", () => {
  const node = new Node({ stored: entriesFrom(1, 1, 1), hardState: { term: term(1) } })
  node.receive(append(2, 3, { previous: at(2, 2), commit: index(2) }))
  expect(node.applied).toEqual([])
})

// https://github.com/etcd-io/raft/commit/5fac53b
it("a follower acknowledges only the entries that the append has matched", () => {
  const node = new Node({ stored: entriesFrom(1, 1, 1, 1), hardState: { term: term(1) } })
  expect(node.receive(append(2, 2, { previous: at(1, 1) }))).toMatchObject([{ index: 1 }])
})

// https://github.com/specula-org/specula-case-studies/blob/2ea07e1/systems/willemt-raft/overview.md
it("an acknowledgement beyond the end of the log is rejected as implausible", () => {
  const group = Group.led(3)
  const leader = group.node(1)
  const acknowledgement = only("AppendResponse", group.node(2).sent)[0]!
  expect(leader.raft.problemOf(acknowledgement)).toBeUndefined()
  expect(leader.raft.problemOf({ ...acknowledgement, index: index(2) })).toBe(
    "acknowledgesBeyondLog"
  )
})

// https://github.com/etcd-io/raft/commit/42419da
it("a leader keeps to its limit on unacknowledged appends, and recovers if all of them are lost", () => {
  const group = Group.led(3, { inflightMessagesMax: 2 })
  group.isCut = ({ _tag, to }) => _tag === "Append" && to === 3
  group.write(1, "a", "b", "c", "d")
  group.tick(5)
  expect(only("Append", group.lost).flatMap(({ entries }) => entries)).toHaveLength(2)
  group.heal()
  group.tick(1)
  expect(writesOf(group.node(3))).toEqual(["a", "b", "c", "d"])
})

// https://github.com/etcd-io/raft/commit/e419ba5
it("lost appends do not use up a leader's limit on unacknowledged bytes", () => {
  const group = Group.led(3, { messageBytesMax: 4, inflightBytesMax: 4 })
  group.partition(3)
  group.write(1, "aaaa")
  expect(progressOf(group.node(1), 3)?.isInflightFull).toBe(true)
  group.node(1).raft.reportUnreachable(member(3))
  group.heal()
  group.tick(1)
  group.write(1, "bbbb")
  expect(writesOf(group.node(3))).toEqual(["aaaa", "bbbb"])
})

// https://github.com/etcd-io/raft/commit/a370b6f
it("once writes are applied, none of their bytes count towards the leader's limit on uncommitted bytes", () => {
  const group = Group.led(3, { uncommittedBytesMax: 8 })
  for (let count = 0; count < 20; count++) group.write(1, "1234")
  // A write above the quota is accepted only if the leader counts no uncommitted byte.
  group.write(1, "123456789")
  expect(writesOf(group.node(2))).toHaveLength(21)
})

// https://github.com/etcd-io/raft/commit/8ecce32
it("a restarted member applies every committed entry even if Raft returns them one at a time", () => {
  const group = Group.led(3, { committedBytesPerReadyMax: 1 })
  group.write(1, "a", "b", "c")
  const node = group.restart(2)
  while (node.raft.hasReady()) {
    node.workOnce()
    expect(node.log.hardState.commit).toBe(4)
  }
  expect(writesOf(node)).toEqual(["a", "b", "c"])
})

// https://github.com/etcd-io/raft/commit/76f1249
it("a follower at its limit of unacknowledged appends gets a snapshot when its next entry is compacted", () => {
  const group = Group.led(3, { inflightMessagesMax: 1 })
  group.partition(3)
  group.write(1, "a", "b", "c")
  expect(progressOf(group.node(1), 3)?.isInflightFull).toBe(true)
  group.compact(1)
  group.heal()
  group.tick(1)
  const previous = only("Append", group.node(1).sent).map((message) => message.previous)
  expect(previous).not.toContainEqual(at(0, 2))
  expect(group.node(3).status).toMatchObject({ firstIndex: 5, applied: 4 })
})

// https://github.com/etcd-io/raft/commit/0c22de0
it("a follower acknowledges a late append for entries that it has compacted", () => {
  const group = Group.led(3)
  group.partition(2)
  group.write(1, "a")
  const late = only("Append", group.lost)[0]!
  group.heal()
  group.write(1, "b", "c")
  group.compact(2)
  expect(group.node(2).receive(late)).toMatchObject([{ index: 4, rejectionHint: undefined }])
})

// https://github.com/specula-org/specula-case-studies/blob/2ea07e1/systems/willemt-raft/overview.md
it("a member that needs a snapshot does not stop the heartbeats to the others", () => {
  const group = withLaggard(2)
  group.isCut = ({ _tag }) => _tag === "InstallSnapshot"
  group.tick(electionTicksMax)
  expect(progressOf(group.node(1), 2)?.flow).toBe("Snapshot")
  expect(only("PreVote", group.node(3).sent)).toEqual([])
})

// https://github.com/hashicorp/raft/issues/697
it("a follower with a diverged log needs only one snapshot, and then accepts appends again", () => {
  const group = Group.led(3)
  group.partition(1)
  group.write(1, "lost 1", "lost 2", "lost 3")
  group.tick(electionTicksMax)
  group.write(2, "a")
  group.compact(2)
  group.heal()
  group.tick(3)
  group.write(2, "b")
  expect(only("InstallSnapshot", group.node(2).sent)).toHaveLength(1)
  expect(writesOf(group.node(1))).toEqual(["b"])
  expect(group.node(1).entries()).toEqual(group.node(2).entries())
})

// https://github.com/specula-org/specula-case-studies/blob/2ea07e1/systems/async-raft/overview.md
// https://github.com/specula-org/specula-case-studies/blob/2ea07e1/systems/raft-java/overview.md
it("installing a snapshot sets a follower's commit index, applied index and membership", () => {
  const group = Group.led(3)
  group.partition(3)
  group.change(1, [["addLearner", 4]])
  group.compact(1)
  group.isCut = ({ _tag, to }) => _tag === "Append" && to === 3
  group.node(1).raft.reportUnreachable(member(3))
  group.tick(1)
  expect(group.node(3).status).toMatchObject({
    commit: 2,
    applied: 2,
    membership: { learners: [4] }
  })
})

// https://github.com/etcd-io/raft/commit/e515a67
// https://github.com/specula-org/specula-case-studies/blob/2be08a1/systems/etcd/overview.md
it("a voter that is being removed installs a snapshot, and keeps both voter sets of the joint configuration", () => {
  const group = Group.led(3)
  group.partition(3)
  group.change(1, [["remove", 3]], "explicit")
  group.compact(1)
  group.heal()
  group.tick(1)
  expect(group.node(3).status).toMatchObject({
    firstIndex: 3,
    membership: { voters: [1, 2], votersOutgoing: [1, 2, 3] }
  })
})

// https://github.com/specula-org/specula-case-studies/blob/2ea07e1/systems/goraft/overview.md
it("a snapshot from a later term clears the vote and sets the sender's term", () => {
  const node = new Node({ hardState: { term: term(2), vote: member(3) } })
  const snapshot = { ...at(1, 5), membership: Membership.make(members(1, 2, 3)) }
  node.receive({ _tag: "InstallSnapshot", from: member(2), term: term(3), snapshot })
  expect(node.log.hardState).toEqual({ term: 3, vote: undefined, commit: 5 })
})

// https://github.com/specula-org/specula-case-studies/blob/2ea07e1/systems/ra/overview.md
it("a candidate installs a snapshot from the leader of its term", () => {
  const node = new Node()
  node.tick(10)
  expect(node.status).toMatchObject({ role: "Candidate", term: 1 })
  const snapshot = { ...at(1, 5), membership: node.status.membership }
  node.receive({ _tag: "InstallSnapshot", from: member(2), term: term(1), snapshot })
  expect(node.status).toMatchObject({ role: "Follower", leader: 2, applied: 5 })
})

// https://github.com/specula-org/specula-case-studies/blob/2ea07e1/systems/sofa-jraft/overview.md
it("a leader steps down when the response to its snapshot has a later term", () => {
  const group = withLaggard(3)
  group.isCut = ({ _tag }) => _tag === "InstallSnapshot"
  group.tick(1)
  const leader = group.node(1)
  expect(progressOf(leader, 3)?.flow).toBe("Snapshot")
  const response = { from: member(3), term: term(2), index: index(3), rejectionHint: undefined }
  leader.receive({ _tag: "AppendResponse", ...response })
  expect(leader.status).toMatchObject({ role: "Follower", term: 2 })
})

// https://github.com/specula-org/specula-case-studies/tree/0545df7/etcd-raft/scenarios/snapshot
it("replication resumes when a member installs a newer snapshot than the leader announced", () => {
  const group = withLaggard(3)
  group.isCut = ({ _tag }) => _tag === "InstallSnapshot"
  group.tick(1)
  const announced = only("InstallSnapshot", group.lost)[0]!
  group.write(1, "c")
  group.deliver([{ ...announced, snapshot: { ...announced.snapshot, index: index(4) } }])
  group.write(1, "d")
  expect(writesOf(group.node(3))).toEqual(["d"])
})

// https://github.com/specula-org/specula-case-studies/blob/2ea07e1/systems/nebula/overview.md
it("a snapshot that was interrupted by a change of leader is sent again", () => {
  const group = withLaggard(3)
  group.compact(2)
  group.isCut = ({ _tag }) => _tag === "InstallSnapshot"
  group.tick(1)
  group.node(1).raft.transferLeadership(member(2))
  group.settle()
  group.heal()
  group.node(2).raft.transferLeadership(member(1))
  group.settle()
  group.tick(1)
  group.write(1, "c")
  expect(writesOf(group.node(3))).toEqual(["c"])
})
