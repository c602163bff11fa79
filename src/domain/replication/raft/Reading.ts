/**
 * Linearizable reads without a log entry (Raft thesis §6.4).
 *
 * When a read arrives, the leader remembers the current commit index. The leader waits for a quorum to
 * confirm that no other leader had taken over, and then responds with that index. A new leader's commit index
 * can be too low until the leader commits an entry of its own term, so reads wait for that first commit. Even
 * a sole voter must wait, because a crash can lower its stored commit index.
 *
 * When a follower forwards a read, the forwarded request itself confirms that the follower still follows this
 * leader. In a group of three voters, the leader and that follower form a quorum, so no heartbeats are
 * needed. This is safe even if the request is delayed: the follower sent the request after the read began,
 * and had not yet voted in a later term. Proof: `Reading.test.ts`.
 */
import type { LogIndex, MemberId } from "../../Ids.ts"
import type { HeartbeatResponse, ReadRequest } from "./Message.ts"
import * as Quorum from "./Quorum.ts"
import { broadcastHeartbeat } from "./Replication.ts"
import type { Leader } from "./Role.ts"
import { hasCommittedInTerm, type State, send } from "./State.ts"

/**
 * Handles a read if this member is the leader, and otherwise forwards the read to the leader. `from` is the
 * member that sent the request to this member. Returns false if the read is dropped because no leader is
 * known.
 */
export function requestRead(state: State, request: ReadRequest, from: MemberId): boolean {
  const { role } = state
  if (role._tag === "Leader") {
    handleRead(state, role, request, from)
    return true
  }
  if (role._tag !== "Follower" || role.leader === undefined) return false
  send(state, { _tag: "ReadIndex", from: state.id, to: role.leader, request })
  return true
}

function handleRead(state: State, leader: Leader, request: ReadRequest, from: MemberId): void {
  if (state.plantedBug === "readsWithoutQuorum") answer(state, request, state.log.committed)
  else if (hasCommittedInTerm(state)) serve(state, leader, request, from)
  else leader.earlyReads.push(request)
}

/** Serves the reads that were waiting for the first commit of the term. Called after a commit. */
export function releaseEarlyReads(state: State, leader: Leader): void {
  if (leader.earlyReads.length === 0 || !hasCommittedInTerm(state)) return
  const requests = leader.earlyReads
  leader.earlyReads = []
  for (const request of requests) serve(state, leader, request, state.id)
}

/**
 * Answers a read at once if the leader and the sender (`from`) together form a quorum. Otherwise, queues the
 * read and sends heartbeats, so that a quorum can confirm the leadership.
 */
function serve(state: State, leader: Leader, request: ReadRequest, from: MemberId): void {
  const index = state.log.committed
  if (Quorum.isOf(state.membership, [state.id, from])) {
    answer(state, request, index)
    return
  }
  leader.reads.add({ request, index })
  leader.reads.acknowledge(state.id, leader.reads.position)
  broadcastHeartbeat(state, leader)
}

/**
 * Records that the sender of a heartbeat response has confirmed all reads numbered up to `readPosition`. Then
 * answers the reads that a quorum has now confirmed.
 */
export function confirmReads(state: State, leader: Leader, message: HeartbeatResponse): void {
  if (message.readPosition === 0) return
  leader.reads.acknowledge(message.from, message.readPosition)
  for (const { index, request } of leader.reads.takeConfirmed(state.membership)) {
    answer(state, request, index)
  }
}

/**
 * Starts to observe which members answer this leader. The returned function says whether a member has
 * confirmed a read that arrived after this call. It returns false once the term has ended.
 */
export function answersFrom(state: State): (id: MemberId) => boolean {
  const { role } = state
  if (role._tag !== "Leader") return () => false
  const { lastPosition } = role.reads
  return (id) => state.role === role && role.reads.acknowledgedBy(id) > lastPosition
}

function answer(state: State, { requestId, requester }: ReadRequest, index: LogIndex): void {
  if (requester === state.id) {
    state.readStates.push({ index, requestId })
  } else {
    const { id: from, term } = state
    send(state, { _tag: "ReadIndexResponse", from, to: requester, term, index, requestId })
  }
}
