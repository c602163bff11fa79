/**
 * The messages between members. Each variant carries only its own fields.
 *
 * Local inputs (tick, campaign, propose, peer unreachable, snapshot delivered) are methods of `Raft` instead
 * of messages, so a peer cannot send them. In particular, a follower cannot send a proposal to the leader
 * through Raft (SPEC §9). The service layer forwards the client's request instead.
 *
 * Proof: `test/domain/replication/raft/Raft.test.ts`.
 */
import type { LogIndex, MemberId, Term } from "../../Ids.ts"
import type { Entry } from "./Entry.ts"
import type { Position } from "./Position.ts"
import type { Snapshot } from "./Snapshot.ts"

/** `from` is always the direct sender, even if that sender is forwarding a request for another member. */
interface Addressed {
  readonly from: MemberId
  readonly to: MemberId
}

/** `term` is the sender's current term, except in pre-vote messages. */
interface Termed extends Addressed {
  readonly term: Term
}

/** Leader → member: these entries follow `previous`; everything up to `commit` is committed. */
export interface Append extends Termed {
  readonly _tag: "Append"
  readonly previous: Position
  readonly entries: ReadonlyArray<Entry>
  readonly commit: LogIndex
}

/**
 * Member → leader: accepts or rejects an {@link Append}.
 * - Accepted (no `rejectionHint`): the member's log durably matches the leader's log up to `index`.
 * - Rejected: the member's log lacks the entry `Append.previous`, and `index` is that entry's index.
 *
 * **Ordering**: sent only after the member's state is durable.
 */
export interface AppendResponse extends Termed {
  readonly _tag: "AppendResponse"
  readonly index: LogIndex
  /**
   * Set if the append was rejected: the last entry at which the two logs might match. The hint's term is 0 if
   * the member has compacted that entry.
   */
  readonly rejectionHint: Position | undefined
}

/** Candidate → voter: requests a vote in `term`. The candidate's log ends at `last`. */
export interface Vote extends Termed {
  readonly _tag: "Vote"
  readonly last: Position
  /** True if the leader requested this election. A voter then answers even if the leader is still active. */
  readonly isTransfer: boolean
}

/** Voter → candidate. **Ordering**: sent only after the voter's state is durable. */
export interface VoteResponse extends Termed {
  readonly _tag: "VoteResponse"
  readonly granted: boolean
  /**
   * The last entry that the voter knows to be committed. This field is set if the vote is refused. If the
   * candidate also has that entry, the candidate raises its commit index to the entry's index.
   */
  readonly committed: Position | undefined
}

/**
 * Pre-candidate → voter: asks whether the voter would grant a vote in `term`, the sender's next term. Neither
 * member changes its term.
 */
export interface PreVote extends Termed {
  readonly _tag: "PreVote"
  readonly last: Position
}

/** `term` is the requested term if the pre-vote is granted, and otherwise the voter's own term. */
export interface PreVoteResponse extends Termed {
  readonly _tag: "PreVoteResponse"
  readonly granted: boolean
  /** Set if the pre-vote is refused: the voter's last committed position, as in {@link VoteResponse}. */
  readonly committed: Position | undefined
}

/** Leader → member: the sender is still the leader. */
export interface Heartbeat extends Termed {
  readonly _tag: "Heartbeat"
  /** The leader's commit index, but at most the last index that this member has acknowledged. */
  readonly commit: LogIndex
  /**
   * The sequence number of the newest read that waits for a quorum, or 0 if none waits. The member echoes
   * this number to confirm all reads up to it (see `ReadQueue`).
   */
  readonly readPosition: number
}

/** Member → leader: the member still follows this leader. `readPosition` is copied from the heartbeat. */
export interface HeartbeatResponse extends Termed {
  readonly _tag: "HeartbeatResponse"
  readonly readPosition: number
}

/** Leader → member: a snapshot, sent because the entries that the member needs have been compacted. */
export interface InstallSnapshot extends Termed {
  readonly _tag: "InstallSnapshot"
  readonly snapshot: Snapshot
}

/** Leader → voter: campaign now. */
export interface TimeoutNow extends Termed {
  readonly _tag: "TimeoutNow"
}

/** Follower → leader: hand the leadership over to `transferee`. */
export interface TransferLeadership extends Termed {
  readonly _tag: "TransferLeadership"
  readonly transferee: MemberId
}

/** Identifies a read that waits for its read index. */
export interface ReadRequest {
  readonly requester: MemberId
  /**
   * A 64-bit id from the requester's counter. The counter starts at a random value, so that ids are not
   * reused after a restart.
   */
  readonly requestId: bigint
}

/**
 * Follower → leader: asks which index the follower must apply before it serves a read. The message has no
 * term, because a late request is still valid.
 */
export interface ReadIndex extends Addressed {
  readonly _tag: "ReadIndex"
  readonly request: ReadRequest
}

/** Leader → requester: the read may be served once `index` is applied. */
export interface ReadIndexResponse extends Termed {
  readonly _tag: "ReadIndexResponse"
  readonly index: LogIndex
  readonly requestId: bigint
}

export type Message =
  | Append
  | AppendResponse
  | Vote
  | VoteResponse
  | PreVote
  | PreVoteResponse
  | Heartbeat
  | HeartbeatResponse
  | InstallSnapshot
  | TimeoutNow
  | TransferLeadership
  | ReadIndex
  | ReadIndexResponse

/** Every message except `ReadIndex`. */
export type TermedMessage = Exclude<Message, ReadIndex>

/**
 * Returns whether the receiver of this message will assume that the sender's state is on disk. Such a message
 * must not be sent until all earlier state changes have been persisted (Raft thesis §3.8).
 */
export const isVouching = (
  message: Message
): message is AppendResponse | VoteResponse | PreVoteResponse =>
  message._tag === "AppendResponse" ||
  message._tag === "VoteResponse" ||
  message._tag === "PreVoteResponse"

/** Returns whether the message is a response. The core refuses responses from non-members. */
export const isResponse = (message: Message): boolean =>
  isVouching(message) ||
  message._tag === "HeartbeatResponse" ||
  message._tag === "ReadIndexResponse"
