/**
 * Tests which messages a correct member never sends. The simulation of the core runs the same check on every
 * message, and none may be rejected.
 */
import { describe, expect, it } from "vitest"
import * as Limits from "../../../../src/domain/Limits.ts"
import type { Message } from "../../../../src/domain/replication/raft/Message.ts"
import type { Implausible } from "../../../../src/domain/replication/raft/Plausibility.ts"
import {
  append,
  at,
  entriesFrom,
  entry,
  type Incoming,
  index,
  member,
  Node,
  term
} from "./support/Fixture.ts"

const problemOf = (node: Node, message: Incoming) =>
  node.raft.problemOf({ to: node.id, ...message } as Message)

/** Returns the leader of term 1, with three entries that every member holds. */
const leader = () => {
  const node = new Node().lead()
  node.propose("a", "b")
  node.acknowledgeAll()
  return node
}
const follower = () => new Node({ stored: entriesFrom(1, 1, 1, 2), hardState: { term: term(2) } })

const heartbeat = (inTerm: number, commit: number): Incoming => ({
  _tag: "Heartbeat",
  from: member(2),
  term: term(inTerm),
  commit: index(commit),
  readPosition: 0
})
const acknowledgement = (inTerm: number, through: number): Incoming => ({
  _tag: "AppendResponse",
  from: member(2),
  term: term(inTerm),
  index: index(through),
  rejectionHint: undefined
})
const confirmation = (readPosition: number): Incoming => ({
  _tag: "HeartbeatResponse",
  from: member(2),
  term: term(1),
  readPosition
})

describe("the check for Raft messages that no correct member would send", () => {
  const refused: ReadonlyArray<[string, Implausible, () => Node, Incoming]> = [
    ["from this member itself", "misaddressed", follower, append(1, 2)],
    ["to another member", "misaddressed", follower, { ...append(2, 2), to: member(3) }],
    ["with a term above termMax", "termTooLarge", follower, append(2, Limits.termMax + 1)],
    ["that appends in the term that the receiver leads", "twoLeaders", leader, append(2, 1)],
    [
      "that is a heartbeat in the term that the receiver leads",
      "twoLeaders",
      leader,
      heartbeat(1, 1)
    ],
    ["with a commit index beyond the log", "commitBeyondLog", follower, heartbeat(2, 4)],
    [
      "from a later leader with a commit index beyond the log",
      "commitBeyondLog",
      follower,
      heartbeat(3, 4)
    ],
    [
      "with entries whose terms decrease",
      "termsOutOfOrder",
      follower,
      append(2, 3, { previous: at(2, 3), entries: [entry(3, 4), entry(2, 5)] })
    ],
    [
      "with an entry of an earlier term than the one it follows",
      "termsOutOfOrder",
      follower,
      append(2, 3, { previous: at(2, 3), entries: [entry(1, 4)] })
    ],
    [
      "with an entry of a later term than its leader's",
      "termsOutOfOrder",
      follower,
      append(2, 2, { previous: at(2, 3), entries: [entry(3, 4)] })
    ],
    [
      "that acknowledges entries that do not exist",
      "acknowledgesBeyondLog",
      leader,
      acknowledgement(1, 4)
    ],
    [
      "that confirms reads that were never requested",
      "confirmsBeyondReads",
      leader,
      confirmation(1)
    ]
  ]
  it.each(refused)("refuses a message %s, with the reason %s", (_, problem, node, message) => {
    expect(problemOf(node(), message)).toBe(problem)
  })

  const accepted: ReadonlyArray<[string, () => Node, Incoming]> = [
    ["a heartbeat of an earlier term", follower, heartbeat(1, 9)],
    ["a heartbeat that commits the whole log", follower, heartbeat(2, 3)],
    [
      "an append after an entry that the follower lacks",
      follower,
      append(2, 2, { previous: at(2, 9) })
    ],
    ["an append of a later leader to a leader", leader, append(2, 2)],
    ["an acknowledgement of the whole log", leader, acknowledgement(1, 3)],
    ["an acknowledgement for an earlier leader", leader, acknowledgement(0, 9)],
    ["a late answer to a heartbeat", leader, confirmation(0)]
  ]
  it.each(accepted)("accepts a legitimate message: %s", (_, node, message) => {
    expect(problemOf(node(), message)).toBeUndefined()
  })

  it("is needed: without it, the Raft core throws on a second leader in one term, or a commit index beyond the log", () => {
    for (const [, problem, node, message] of refused) {
      if (problem !== "twoLeaders" && problem !== "commitBeyondLog") continue
      expect(() => node().receive(message)).toThrow()
    }
  })
})
