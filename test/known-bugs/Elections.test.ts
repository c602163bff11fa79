/** Bugs of other Raft implementations in pre-votes and votes. `README.md` describes each bug. */
import { expect, it } from "vitest"
import {
  append,
  at,
  entriesFrom,
  entry,
  member,
  Node,
  only,
  term
} from "../domain/replication/raft/support/Fixture.ts"
import { asInNode, electionTicksMax, Group, writesOf } from "./Group.ts"

const vote = (from: number, inTerm: number, last = at(0, 0)) =>
  ({ _tag: "Vote", from: member(from), term: term(inTerm), last, isTransfer: false }) as const

const preVote = (from: number, inTerm: number, last = at(0, 0)) =>
  ({ _tag: "PreVote", from: member(from), term: term(inTerm), last }) as const

// https://github.com/etcd-io/raft/blob/cdfbeed/raft.go
it("a late pre-vote of an earlier term starts no election", () => {
  const group = new Group(3)
  group.isCut = ({ _tag }) => _tag === "PreVoteResponse"
  group.node(3).raft.campaign()
  group.settle()
  const lateGrants = [...group.lost]
  expect(lateGrants).toMatchObject([{ granted: true }, { granted: true }])
  group.heal()
  group.node(1).raft.campaign()
  group.settle()
  group.partition(3)
  group.tick(13)
  expect(group.node(3).status).toMatchObject({ role: "PreCandidate", term: 1 })
  group.heal()
  group.deliver(lateGrants)
  group.tick(1)
  expect(group.node(1).status).toMatchObject({ role: "Leader", term: 1 })
})

// https://github.com/canonical/raft/issues/196
it("a late pre-vote does not count as a vote", () => {
  const group = new Group(3)
  group.isCut = ({ _tag, from }) => _tag === "Vote" || from === 3
  group.node(1).raft.campaign()
  group.settle()
  group.deliver(only("PreVoteResponse", group.lost))
  expect(group.node(1).status).toMatchObject({ role: "Candidate", term: 1 })
})

// https://github.com/etcd-io/etcd/pull/8288
// https://github.com/canonical/raft/issues/279
it("a voter that missed several terms helps to elect a leader", () => {
  const group = Group.led(3)
  group.partition(3)
  for (const [from, to] of [
    [1, 2],
    [2, 1]
  ] as const) {
    group.node(from).raft.transferLeadership(member(to))
    group.settle()
  }
  expect([group.node(2).status.term, group.node(3).status.term]).toEqual([3, 1])
  group.partition(1)
  // Member 3 no longer hears a leader, but has not learned the term from a pre-vote of its own.
  group.tick(12)
  expect(group.node(2).status).toMatchObject({ role: "Leader", term: 4 })
})

// https://github.com/hashicorp/raft/pull/605
it("a leader that stepped down is elected again if it reaches only one follower, which still regards it as the leader", () => {
  const group = Group.led(3)
  group.isCut = () => true
  group.write(1, "only in this log")
  group.tick(20, [1])
  expect(group.leaders).toEqual([])
  expect(group.node(2).status.leader).toBe(1)
  group.partition(3)
  // Member 2 never campaigns, so it goes on regarding member 1 as the leader of term 1.
  group.node(2).raft.renounceCandidacy()
  group.tick(electionTicksMax)
  expect(group.leaders).toEqual([1])
})

// https://github.com/hashicorp/raft/pull/609
it("granted pre-votes do not postpone the voter's own campaign", () => {
  const node = new Node(asInNode)
  for (let ticks = 0; ticks < 10; ticks++) {
    expect(node.receive(preVote(2, 1))).toMatchObject([{ granted: true }])
    node.tick()
  }
  expect(node.status.role).toBe("PreCandidate")
})

// https://github.com/specula-org/specula-case-studies/blob/2ea07e1/systems/dotnext/overview.md
it("refusing votes and pre-votes does not postpone the voter's own campaign", () => {
  const node = new Node({ ...asInNode, stored: entriesFrom(1, 1), hardState: { term: term(2) } })
  for (let ticks = 0; ticks < 10; ticks++) {
    expect(node.receive(vote(2, 2))).toMatchObject([{ granted: false }])
    expect(node.receive(preVote(2, 3))).toMatchObject([{ granted: false }])
    node.tick()
  }
  expect(node.status.role).toBe("PreCandidate")
})

// https://github.com/specula-org/specula-case-studies/blob/2ea07e1/systems/braft/overview.md
it("a working leader grants no pre-vote to a restarted member", () => {
  const group = Group.led(3)
  group.restart(3).raft.campaign()
  group.settle()
  expect(only("PreVoteResponse", group.node(1).sent)).toEqual([])
  expect(group.node(1).status).toMatchObject({ role: "Leader", term: 1 })
})

// https://github.com/specula-org/specula-case-studies/blob/2ea07e1/systems/nuraft/overview.md
it("a member with a stale log fails its pre-vote and raises no term", () => {
  const group = Group.led(3)
  group.partition(3)
  group.write(1, "a")
  group.partition(1)
  group.restart(2)
  group.tick(electionTicksMax, [3])
  expect(only("PreVoteResponse", group.node(2).sent)[0]).toMatchObject({ granted: false })
  expect([group.node(2).status.term, group.node(3).status.term]).toEqual([1, 1])
})

// https://github.com/specula-org/specula-case-studies/blob/2ea07e1/systems/ra/overview.md
// https://github.com/specula-org/specula-case-studies/blob/2ea07e1/systems/nebula/overview.md
it("a pre-vote changes neither the term nor the vote of the voter", () => {
  const node = new Node({ ...asInNode, hardState: { term: term(1) } })
  expect(node.receive(preVote(2, 9))).toMatchObject([{ granted: true }])
  expect(node.status).toMatchObject({ term: 1, vote: undefined })
  expect(node.receive(vote(3, 1))).toMatchObject([{ granted: true }])
})

// https://github.com/specula-org/specula-case-studies/blob/2ea07e1/systems/async-raft/overview.md
// https://github.com/specula-org/specula-case-studies/blob/2ea07e1/systems/dotnext/overview.md
// https://github.com/specula-org/specula-case-studies/blob/2ea07e1/systems/goraft/overview.md
it("a candidate with a shorter log gets the vote if its last entry has a later term", () => {
  const node = new Node({ stored: entriesFrom(1, 1, 1, 1), hardState: { term: term(2) } })
  expect(node.receive(vote(2, 3, at(2, 2)))).toMatchObject([{ granted: true }])
})

// https://github.com/specula-org/specula-case-studies/blob/2be08a1/systems/eliben-raft/overview.md
it("votes from an earlier election do not count", () => {
  const group = new Group(3)
  group.isCut = ({ _tag }) => _tag === "VoteResponse"
  group.tick(11, [1])
  const lateVotes = [...group.lost]
  expect(lateVotes).toMatchObject([{ granted: true }, { granted: true }])
  group.tick(11, [1])
  group.deliver(lateVotes)
  expect(group.node(1).status).toMatchObject({ role: "Candidate", term: 2 })
})

// https://github.com/specula-org/specula-case-studies/blob/2be08a1/systems/eliben-raft/overview.md
// https://github.com/specula-org/specula-case-studies/blob/2ea07e1/systems/nuraft/overview.md
it("a member that steps down within a term keeps its vote", () => {
  const group = Group.led(3)
  group.partition(1)
  group.tick(20, [1])
  expect(group.node(1).status).toMatchObject({ role: "Follower", term: 1, leader: undefined })
  expect(group.node(1).receive(vote(2, 1, at(1, 1)))).toMatchObject([{ granted: false }])
})

// https://github.com/specula-org/specula-case-studies/blob/2ea07e1/systems/raft-java/overview.md
it("a repeated vote request gets the same vote", () => {
  const node = new Node(asInNode)
  expect(node.receive(vote(2, 1))).toMatchObject([{ granted: true }])
  expect(node.receive(vote(2, 1))).toMatchObject([{ granted: true }])
})

// https://github.com/specula-org/specula-case-studies/blob/2ea07e1/systems/goraft/overview.md
// https://github.com/specula-org/specula-case-studies/blob/2ea07e1/systems/nebula/overview.md
// https://github.com/specula-org/specula-case-studies/blob/2be08a1/systems/etcd/overview.md
it("a voter with an empty log remembers its vote after a restart", () => {
  const group = new Group(3)
  group.node(3).receive(vote(1, 1))
  expect(group.restart(3).receive(vote(2, 1))).toMatchObject([{ granted: false }])
})

// https://github.com/specula-org/specula-case-studies/blob/2ea07e1/systems/sofa-jraft/overview.md
// https://github.com/specula-org/specula-case-studies/blob/2be08a1/systems/eliben-raft/overview.md
it("the new term and the vote are stored in one synced write", () => {
  const node = new Node(asInNode)
  node.receive(vote(2, 5))
  expect(node.readies).toMatchObject([
    { hardState: { term: 5, vote: 2 }, mustSync: true, messages: [{ granted: true }] }
  ])
})

// https://github.com/specula-org/specula-case-studies/tree/0545df7/hashicorp-raft/scenarios/base/bugs
it("a leader steps down when a heartbeat reaches a member of a later term", () => {
  const group = Group.led(3)
  group.partition(1)
  group.tick(12, [2, 3])
  expect(group.leaders).toEqual([1, 2])
  group.heal()
  group.tick(1, [1])
  expect(group.node(1).status).toMatchObject({ role: "Follower", term: 2 })
})

// https://github.com/hashicorp/raft/issues/695
it("an entry keeps its old term if a new leader's heartbeat arrives while the entry is being stored", () => {
  const group = Group.led(3)
  group.partition(1)
  group.tick(12, [2, 3])
  group.tick(1, [2])
  const deposed = group.node(1)
  const proposal = [{ kind: "normal", data: new Uint8Array(1) }] as const
  deposed.raft.propose(proposal)
  const ready = deposed.raft.ready()
  deposed.raft.step(only("Heartbeat", group.lost).at(-1)!)
  expect(deposed.raft.propose(proposal)).toEqual({ _tag: "NotLeader", leader: 2 })
  deposed.persist(ready)
  deposed.raft.advance(ready)
  expect(deposed.entries().map((each) => each.term)).toEqual([1, 1])
  group.heal()
  group.deliver(ready.messages)
  group.write(2, "a")
  group.tick(1)
  for (const id of [1, 2, 3]) expect(writesOf(group.node(id))).toEqual(["a"])
})

// https://github.com/specula-org/specula-case-studies/blob/28b22b4/systems/ratis/overview.md
it("a member never both acknowledges an entry and votes for a candidate that lacks it", () => {
  const write = append(2, 1, { entries: [entry(1, 1)] })
  const candidacy = { ...vote(3, 2), isTransfer: true }
  for (const messages of [
    [write, candidacy],
    [candidacy, write]
  ]) {
    const node = new Node(asInNode)
    // Both messages arrive before the member has stored anything.
    for (const message of messages) node.raft.step({ ...message, to: node.id })
    const sent = node.work()
    const isAcknowledged = only("AppendResponse", sent).some(({ index }) => index === 1)
    expect(only("VoteResponse", sent)).toMatchObject([{ granted: !isAcknowledged }])
  }
})
