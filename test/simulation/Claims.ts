/** Messages from untrusted nodes, built so that they do damage if a member accepts them. */
import type {
  GroupId,
  Incarnation,
  LogIndex,
  MemberId,
  NodeName,
  OpeningId,
  Term
} from "../../src/domain/Ids.ts"
import type { Message } from "../../src/domain/replication/raft/Message.ts"
import type { Status } from "../../src/domain/replication/raft/Status.ts"
import type { Caller } from "../../src/layers/replication/peer/MemoryNetwork.ts"
import { identityOf } from "../support/NodeIdentities.ts"
import { clusterId } from "../support/TestCluster.ts"

export const incarnation = "5".repeat(32) as Incarnation

/** A made-up node that claims to be this member of the simulated cluster. */
export const callerOf = (memberId: MemberId): Caller => ({
  clusterId,
  groupId: 0 as GroupId,
  node: {
    ...{ memberId, nodeName: `n${memberId}` as NodeName, incarnation },
    ...{ bootCount: 1, openingId: "0".repeat(32) as OpeningId, endpoint: "", address: "" }
  },
  pin: identityOf(254).pin
})

/** Builds a message for a leader, claiming that the sender has the whole log. */
export const asFollower = (
  from: MemberId,
  { id: to, lastIndex: index, term }: Pick<Status, "id" | "lastIndex" | "term">
): Message => ({
  ...{ _tag: "AppendResponse", from, to, term, index },
  rejectionHint: undefined
})

/** Builds a message for a follower, claiming that the sender leads and has committed an invented entry. */
export const asLeader = (
  from: MemberId,
  { id: to, lastIndex, term }: Pick<Status, "id" | "lastIndex" | "term">,
  lastTerm: Term
): Message => {
  const [next, index] = [(term + 1) as Term, (lastIndex + 1) as LogIndex]
  return {
    ...{ _tag: "Append", from, to, term: next, commit: index },
    previous: { term: lastTerm, index: lastIndex },
    entries: [{ term: next, index, kind: "noop", data: Buffer.alloc(0) }]
  }
}
