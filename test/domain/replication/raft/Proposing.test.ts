import { describe, expect, it } from "vitest"
import * as Membership from "../../../../src/domain/replication/raft/Membership.ts"
import * as MembershipChange from "../../../../src/domain/replication/raft/MembershipChange.ts"
import type { Position } from "../../../../src/domain/replication/raft/Position.ts"
import type { Draft, Rejected } from "../../../../src/domain/replication/raft/Proposing.ts"
import { at, draft, member, members, Node, text } from "./support/Fixture.ts"

const change = (
  transition: MembershipChange.Transition,
  ...steps: Array<[MembershipChange.Step["action"], number]>
): Draft => ({
  kind: "membership",
  data: MembershipChange.encode({
    transition,
    steps: steps.map(([action, id]) => ({ action, member: member(id) })),
    context: new Uint8Array(0)
  })
})

/** Returns the observable state of a core, to check that nothing has changed. */
const observe = (node: Node) => ({
  status: node.status,
  entries: node.entries(),
  hasReady: node.raft.hasReady()
})

function expectRejected(node: Node, drafts: ReadonlyArray<Draft>, rejection: Rejected): void {
  const before = observe(node)
  expect(node.raft.propose(drafts)).toEqual(rejection)
  expect(observe(node)).toEqual(before)
}

describe("a proposal that is accepted", () => {
  it("returns the term and indexes of its entries", () => {
    const node = new Node().lead()
    expect(node.raft.propose([draft("a"), draft("b")])).toEqual({
      _tag: "Appended",
      term: 1,
      from: 2,
      until: 4
    })
    expect(node.entries().map(text)).toEqual(["", "a", "b"])
  })

  it("calls each callback that produces an entry's data once and in order, with that entry's term and index", () => {
    const node = new Node().lead()
    const positions: Array<Position> = []
    const seal = (position: Position) => {
      positions.push(position)
      return new TextEncoder().encode(`${position.term}/${position.index}`)
    }
    node.raft.propose([{ kind: "normal", data: seal }, draft("x"), { kind: "normal", data: seal }])
    expect(positions).toEqual([at(1, 2), at(1, 4)])
    expect(node.entries().map(text)).toEqual(["", "1/2", "x", "1/4"])
  })

  it("is appended with the entry kind that the caller gave, such as registration", () => {
    const node = new Node().lead()
    node.raft.propose([draft("r", "registration")])
    expect(node.entries().map((each) => each.kind)).toEqual(["noop", "registration"])
  })
})

describe("a proposal fails and leaves the Raft state unchanged", () => {
  it("on a follower, with a NotLeader that names the leader if it is known", () => {
    const node = new Node()
    expectRejected(node, [draft("a")], { _tag: "NotLeader", leader: undefined })
    const { term } = node.status
    node.receive({
      _tag: "Append",
      from: member(2),
      term,
      previous: at(0, 0),
      entries: [],
      commit: node.status.commit
    })
    expectRejected(node, [draft("a")], { _tag: "NotLeader", leader: member(2) })
  })

  it("on a candidate, with a NotLeader that names no leader", () => {
    const node = new Node()
    node.raft.campaign()
    node.work()
    expectRejected(node, [draft("a")], { _tag: "NotLeader", leader: undefined })
  })

  it("on a leader that was removed from the group, with NotMember", () => {
    const node = new Node({ stepDownOnRemoval: false }).lead()
    node.raft.propose([change("auto", ["remove", 1])])
    node.work()
    node.acknowledgeAll()
    expectRejected(node, [draft("a")], { _tag: "NotMember" })
  })

  it("during a leadership transfer, with TransferInProgress", () => {
    const node = new Node().lead()
    node.raft.transferLeadership(member(2))
    node.work()
    expectRejected(node, [draft("a")], { _tag: "TransferInProgress", transferee: member(2) })
  })

  it("above uncommittedBytesMax, with UncommittedTooLarge and without calling the callback that produces its data", () => {
    const node = new Node({ uncommittedBytesMax: 10 }).lead()
    expect(node.raft.propose([draft("x".repeat(12))])._tag).toBe("Appended")
    node.work()
    const data = () => {
      throw new Error("is not called")
    }
    const rejection = {
      _tag: "UncommittedTooLarge",
      uncommittedBytes: 12,
      uncommittedBytesMax: 10
    } as const
    expectRejected(node, [draft("y")], rejection)
    expectRejected(node, [{ kind: "normal", data }], rejection)
    expect(node.raft.propose([draft("")])._tag).toBe("Appended")
    node.work()
    node.acknowledgeAll()
    expect(node.raft.propose([draft("y")])._tag).toBe("Appended")
  })

  it("if the callback that produces an entry's data throws", () => {
    const node = new Node().lead()
    const before = observe(node)
    const failure = new Error("the nonce is used up")
    const data = () => {
      throw failure
    }
    expect(() => node.raft.propose([draft("a"), { kind: "normal", data }])).toThrow(failure)
    expect(observe(node)).toEqual(before)
    expect(node.raft.propose([draft("b")])).toMatchObject({ from: 2, until: 3 })
  })
})

describe("a proposed membership change is refused", () => {
  const refused = (reason: "malformed" | "pending" | MembershipChange.Refusal) =>
    ({ _tag: "MembershipChangeRefused", reason }) as const

  it("while an earlier change is not yet applied, even if both are proposed together", () => {
    const node = new Node().lead()
    const one = change("auto", ["addVoter", 4])
    const other = change("auto", ["addVoter", 5])
    expectRejected(node, [one, other], refused("pending"))
    node.raft.propose([one])
    expectRejected(node, [other], refused("pending"))
    node.work()
    node.acknowledgeAll()
    expect(node.raft.propose([other])._tag).toBe("Appended")
  })

  it("while a new leader has not applied the entries of earlier terms", () => {
    const node = new Node({
      stored: [{ ...at(1, 1), kind: "normal", data: new Uint8Array(0) }],
      hardState: { term: at(1, 1).term }
    })
    node.raft.campaign()
    node.work()
    node.grantAll()
    expectRejected(node, [change("auto", ["addVoter", 4])], refused("pending"))
    node.acknowledgeAll()
    expect(node.raft.propose([change("auto", ["addVoter", 4])])._tag).toBe("Appended")
  })

  it("if it is malformed, removes all voters, or leaves a joint configuration when there is none", () => {
    const node = new Node().lead()
    const broken: Draft = { kind: "membership", data: Uint8Array.of(9, 9, 9, 9) }
    expectRejected(node, [broken], refused("malformed"))
    expectRejected(node, [change("auto")], refused("notJoint"))
    expectRejected(node, [change("explicit")], refused("notJoint"))
    const everybody = change("auto", ["remove", 1], ["remove", 2], ["remove", 3])
    expectRejected(node, [everybody], refused("allVotersRemoved"))
  })

  it("during a joint configuration, unless the change ends that configuration", () => {
    const joint: Membership.Membership = {
      ...Membership.make(members(1, 2, 3)),
      votersOutgoing: members(1, 2)
    }
    const node = new Node({ membership: joint }).lead()
    expectRejected(node, [change("auto", ["addVoter", 4])], refused("simpleWhileJoint"))
    expectRejected(node, [change("explicit", ["addVoter", 4])], refused("alreadyJoint"))
    expect(node.raft.propose([change("auto")])._tag).toBe("Appended")
    node.work()
    node.acknowledgeAll()
    expect(Membership.isJoint(node.status.membership)).toBe(false)
  })
})
