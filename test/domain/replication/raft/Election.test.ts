/** Pre-vote, check-quorum and leader stickiness (Raft thesis §4.2.3, §6.2, §9.6). */
import { describe, expect, it } from "vitest"
import * as MembershipChange from "../../../../src/domain/replication/raft/MembershipChange.ts"
import {
  append,
  at,
  cluster,
  entriesFrom,
  index,
  member,
  Node,
  only,
  settle,
  term
} from "./support/Fixture.ts"

const heartbeat = (from: number, inTerm: number) =>
  ({
    _tag: "Heartbeat",
    from: member(from),
    term: term(inTerm),
    commit: index(0),
    readPosition: 0
  }) as const

const vote = (from: number, inTerm: number, last = at(0, 0), isTransfer = false) =>
  ({ _tag: "Vote", from: member(from), term: term(inTerm), last, isTransfer }) as const

const preVote = (from: number, inTerm: number, last = at(0, 0)) =>
  ({ _tag: "PreVote", from: member(from), term: term(inTerm), last }) as const

const answer = (from: number, inTerm: number, granted: boolean) =>
  ({ from: member(from), term: term(inTerm), granted, committed: undefined }) as const

const preVoteResponse = (from: number, inTerm: number, granted: boolean) =>
  ({ _tag: "PreVoteResponse", ...answer(from, inTerm, granted) }) as const

describe("pre-vote (§9.6)", () => {
  const options = { preVote: true }

  it("a node whose election timer expires requests pre-votes for the next term, without entering that term", () => {
    const node = new Node(options)
    const requests = only("PreVote", node.tick(10))
    expect(requests.map(({ term, to }) => [to, term])).toEqual([
      [2, 1],
      [3, 1]
    ])
    expect(node.status).toMatchObject({ role: "PreCandidate", term: 0, vote: undefined })
  })

  it("a pre-candidate starts a real election once a majority grants its pre-vote", () => {
    const node = new Node(options)
    node.tick(10)
    const requests = only("Vote", node.receive(preVoteResponse(2, 1, true)))
    expect(requests).toHaveLength(2)
    expect(node.status).toMatchObject({ role: "Candidate", term: 1, vote: 1 })
  })

  it("a pre-candidate becomes a follower again if a majority refuses its pre-vote", () => {
    const node = new Node(options)
    node.tick(10)
    node.receive(preVoteResponse(2, 0, false))
    node.receive(preVoteResponse(3, 0, false))
    expect(node.status).toMatchObject({ role: "Follower", term: 0 })
  })

  it("a pre-candidate that is refused by a voter in a later term becomes a follower in that term", () => {
    const node = new Node(options)
    node.tick(10)
    node.receive(preVoteResponse(2, 7, false))
    expect(node.status).toMatchObject({ role: "Follower", term: 7 })
  })

  it.each([1, 3])(
    "a pre-vote granted for term %i does not count in the pre-vote for term 2",
    (inTerm) => {
      const node = new Node({ ...options, hardState: { term: term(1) } })
      node.tick(10)
      expect(node.receive(preVoteResponse(2, inTerm, true))).toEqual([])
      expect(node.status).toMatchObject({ role: "PreCandidate", term: 1 })
      node.receive(preVoteResponse(2, 2, true))
      expect(node.status).toMatchObject({ role: "Candidate", term: 2 })
    }
  )

  it("a pre-candidate counts a voter's refusal even after a delayed grant by that voter for an earlier term", () => {
    const node = new Node({ ...options, voters: [1, 2, 3, 4], hardState: { term: term(1) } })
    node.tick(10)
    node.receive(preVoteResponse(2, 1, true))
    node.receive(preVoteResponse(2, 1, false))
    node.receive(preVoteResponse(3, 1, false))
    expect(node.status).toMatchObject({ role: "Follower", term: 1 })
  })

  it("a voter can grant pre-votes to several candidates, and changes neither its term nor its vote", () => {
    const node = new Node(options)
    for (const from of [2, 3]) {
      expect(node.receive(preVote(from, 1))).toMatchObject([{ term: 1, granted: true }])
    }
    expect(node.status).toMatchObject({ term: 0, vote: undefined })
  })

  it("a voter refuses a pre-candidate whose log is behind, and answers with its own term", () => {
    const node = new Node({ ...options, stored: entriesFrom(1, 1), hardState: { term: term(1) } })
    expect(node.receive(preVote(2, 2))).toMatchObject([{ term: 1, granted: false }])
    expect(node.receive(preVote(2, 2, at(1, 1)))).toMatchObject([{ term: 2, granted: true }])
  })

  it("a voter refuses a pre-vote for its current term if it knows that term's leader or has voted for another node", () => {
    const led = new Node(options)
    led.receive(heartbeat(2, 1))
    expect(led.receive(preVote(3, 1))).toMatchObject([{ granted: false }])
    const voted = new Node({ ...options, hardState: { term: term(1), vote: member(2) } })
    expect(voted.receive(preVote(3, 1))).toMatchObject([{ granted: false }])
    expect(voted.receive(preVote(2, 1))).toMatchObject([{ granted: true }])
    const fresh = new Node({ ...options, hardState: { term: term(1) } })
    expect(fresh.receive(preVote(3, 1))).toMatchObject([{ granted: true }])
  })

  it("a voter refuses a pre-vote for an earlier term, and answers with its own later term", () => {
    const node = new Node({ ...options, hardState: { term: term(5) } })
    expect(node.receive(preVote(2, 3))).toMatchObject([
      { _tag: "PreVoteResponse", term: 5, granted: false }
    ])
  })

  it("a node that was cut off does not depose a leader when it returns", () => {
    const nodes = cluster(3, { preVote: true, checkQuorum: true })
    const [leader, , cutOff] = nodes as [Node, Node, Node]
    leader.raft.campaign()
    settle(nodes)
    for (let round = 0; round < 5; round++) cutOff.tick(10)
    expect(cutOff.status).toMatchObject({ role: "PreCandidate", term: 1 })
    leader.raft.propose([{ kind: "normal", data: new Uint8Array(3) }])
    leader.raft.tick()
    settle(nodes)
    expect(leader.status).toMatchObject({ role: "Leader", term: 1, commit: 2 })
    expect(cutOff.status).toMatchObject({ role: "Follower", leader: 1, commit: 2 })
  })

  it("every voter can win an election in a cluster where only some voters have pre-vote enabled", () => {
    const nodes = [1, 2, 3].map((id) => new Node({ id: member(id), preVote: id !== 3 }))
    for (const each of nodes) {
      each.raft.campaign()
      settle(nodes)
      expect(each.status.role).toBe("Leader")
    }
  })
})

describe("check-quorum (§6.2)", () => {
  const options = { checkQuorum: true }

  it("a leader keeps leading while a quorum answers", () => {
    const node = new Node(options).lead()
    for (let round = 0; round < 50; round++) {
      node.tick()
      node.receive({
        _tag: "HeartbeatResponse",
        from: member(2),
        term: term(1),
        readPosition: 0
      })
    }
    expect(node.status.role).toBe("Leader")
  })

  it("a leader steps down within two election time-outs if no quorum answers", () => {
    const node = new Node(options).lead()
    node.tick(20)
    expect(node.status).toMatchObject({ role: "Follower", term: 1, leader: undefined })
  })

  it("a leader steps down if only a learner answers", () => {
    const node = new Node({ ...options, learners: [4] }).lead()
    for (let round = 0; round < 20; round++) {
      node.tick()
      node.receive({
        _tag: "HeartbeatResponse",
        from: member(4),
        term: term(1),
        readPosition: 0
      })
    }
    expect(node.status.role).toBe("Follower")
  })

  it("a follower with an active leader ignores candidates (§4.2.3)", () => {
    const node = new Node(options)
    node.receive(heartbeat(2, 1))
    node.tick(9)
    expect(node.receive(vote(3, 5))).toEqual([])
    expect(node.receive(preVote(3, 5))).toEqual([])
    expect(node.status).toMatchObject({ term: 1, leader: 2 })
  })

  it("a follower grants votes again once the leader has been silent for an election time-out", () => {
    const node = new Node({ ...options, randomizedElectionTicks: () => 19 })
    node.receive(heartbeat(2, 1))
    node.tick(10)
    expect(node.receive(vote(3, 5))).toMatchObject([{ _tag: "VoteResponse", granted: true }])
  })

  it("a follower votes at once for the target of a leadership transfer (§3.10)", () => {
    const node = new Node(options)
    node.receive(heartbeat(2, 1))
    expect(node.receive(vote(3, 2, at(0, 0), true))).toMatchObject([{ granted: true }])
  })

  it.each([{ checkQuorum: true }, { preVote: true }])(
    "with the option %o, a node answers a leader of an earlier term with its own later term",
    (option) => {
      const node = new Node({ ...option, hardState: { term: term(5) } })
      for (const message of [heartbeat(2, 3), append(2, 3)]) {
        expect(node.receive(message)).toMatchObject([
          { _tag: "AppendResponse", term: 5, index: 0, rejectionHint: undefined }
        ])
      }
      expect(new Node({ hardState: { term: term(5) } }).receive(heartbeat(2, 3))).toEqual([])
    }
  )
})

describe("a vote request", () => {
  it("that is granted resets the voter's election timer", () => {
    const node = new Node({ hardState: { term: term(1) } })
    node.tick(9)
    expect(node.receive(vote(2, 1))).toMatchObject([{ granted: true }])
    node.tick(9)
    expect(node.status.role).toBe("Follower")
    node.tick()
    expect(node.status.role).toBe("Candidate")
  })

  it("that is refused does not reset the voter's election timer", () => {
    const node = new Node({ hardState: { term: term(1) }, stored: entriesFrom(1, 1) })
    node.tick(9)
    expect(node.receive(vote(2, 1))).toMatchObject([{ granted: false }])
    node.tick()
    expect(node.status.role).toBe("Candidate")
  })
})

describe("a candidate in a joint configuration", () => {
  it("wins only with a majority of both the old and the new voters", () => {
    const membership = {
      voters: [1, 2, 3].map(member),
      votersOutgoing: [1, 4, 5].map(member),
      learners: [],
      learnersNext: [],
      autoLeave: false
    }
    const node = new Node({ membership })
    node.raft.campaign()
    expect(only("Vote", node.work()).map(({ to }) => to)).toEqual([2, 3, 4, 5])
    const grant = (from: number) =>
      node.receive({
        _tag: "VoteResponse",
        from: member(from),
        term: term(1),
        granted: true,
        committed: undefined
      })
    grant(2)
    grant(3)
    expect(node.status.role).toBe("Candidate")
    grant(4)
    expect(node.status.role).toBe("Leader")
  })
})

describe("a response that refuses a vote", () => {
  it("carries the voter's commit index, which the candidate adopts", () => {
    const voter = new Node({
      id: member(2),
      stored: entriesFrom(1, 1, 1, 1),
      hardState: { term: term(1), commit: index(2) }
    })
    for (const preVote of [false, true]) {
      const candidate = new Node({
        preVote,
        stored: entriesFrom(1, 1, 1),
        hardState: { term: term(1), commit: index(1) }
      })
      candidate.raft.campaign()
      const voteRequest = candidate.work().find(({ to }) => to === voter.id)!
      const [refusal] = voter.receive(voteRequest)
      expect(refusal).toMatchObject({ granted: false })
      candidate.receive(refusal!)
      expect(candidate.status).toMatchObject({ commit: 2, applied: 2 })
    }
  })

  it.each([
    ["has another term in the candidate's log", at(2, 2)],
    ["is beyond the candidate's log", at(1, 4)],
    ["is already committed on the candidate", at(1, 1)]
  ])(
    "does not advance the candidate's commit index if the voter's last committed entry %s",
    (_, committed) => {
      const candidate = new Node({
        stored: entriesFrom(1, 1, 1),
        hardState: { term: term(1), commit: index(1) }
      })
      candidate.raft.campaign()
      candidate.work()
      const refusal = { ...answer(2, 2, false), _tag: "VoteResponse", committed } as const
      candidate.receive(refusal)
      expect(candidate.status).toMatchObject({ role: "Candidate", commit: 1 })
    }
  )

  it("advances a pre-candidate's commit index even if the voter is in an earlier term", () => {
    const voter = new Node({
      id: member(2),
      preVote: true,
      stored: entriesFrom(1, 1, 1, 1),
      hardState: { term: term(1), commit: index(2) }
    })
    const candidate = new Node({
      preVote: true,
      stored: entriesFrom(1, 1, 1),
      hardState: { term: term(2), commit: index(1) }
    })
    candidate.raft.campaign()
    const voteRequest = candidate.work().find(({ to }) => to === voter.id)!
    const [refusal] = voter.receive(voteRequest)
    expect(refusal).toMatchObject({ granted: false, term: 1 })
    candidate.receive(refusal!)
    expect(candidate.status).toMatchObject({ term: 2, commit: 2 })
  })

  it.each([false, true])(
    "makes the candidate a follower if its commit index covers the candidate's own removal (pre-vote: %s)",
    (preVote) => {
      const removal = MembershipChange.encode({
        transition: "auto",
        steps: [{ action: "remove", member: member(4) }],
        context: new Uint8Array(0)
      })
      const change = { ...at(1, 2), kind: "membership", data: removal } as const
      const candidate = new Node({
        id: member(4),
        voters: [1, 2, 3, 4],
        preVote,
        stored: [...entriesFrom(1, 1), change],
        hardState: { term: term(1), commit: index(1) }
      })
      candidate.raft.campaign()
      candidate.work()
      const { role, term: currentTerm } = candidate.status
      const _tag = role === "Candidate" ? "VoteResponse" : "PreVoteResponse"
      const inTerm = role === "Candidate" ? currentTerm : currentTerm + 1
      candidate.receive({ _tag, ...answer(1, currentTerm, false), committed: at(1, 2) })
      expect(candidate.status).toMatchObject({ role: "Follower", commit: 2, applied: 2 })
      for (const from of [2, 3]) candidate.receive({ _tag, ...answer(from, inTerm, true) })
      expect(candidate.status.role).toBe("Follower")
      candidate.tick(50)
      expect(candidate.status).toMatchObject({ role: "Follower", term: currentTerm })
    }
  )

  it("does not advance the commit index of a candidate that has already become the leader", () => {
    const leader = new Node({
      stored: entriesFrom(1, 1, 1),
      hardState: { term: term(1), commit: index(1) }
    })
    leader.raft.campaign()
    leader.work()
    leader.receive({ ...answer(2, 2, true), _tag: "VoteResponse" })
    expect(leader.status.role).toBe("Leader")
    leader.receive({ ...answer(3, 2, false), _tag: "VoteResponse", committed: at(1, 2) })
    expect(leader.status.commit).toBe(1)
  })
})
