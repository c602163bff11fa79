/**
 * The options of the Raft core. The core's behavior depends only on these options and on its inputs.
 *
 * Proof: `test/domain/replication/raft/Raft.test.ts`.
 */
import type { LogIndex, MemberId } from "../../Ids.ts"
import { invariant } from "../../Invariant.ts"
import type { LogReader } from "./LogReader.ts"

export interface Options {
  readonly id: MemberId
  readonly log: LogReader
  /**
   * The last index that the state machine has already applied. The core hands out only later entries to be
   * applied.
   */
  readonly applied: LogIndex

  /** A follower campaigns after this many ticks, plus jitter, without a message from a leader. */
  readonly electionTicks: number
  /**
   * The number of ticks between heartbeats. It must be less than `electionTicks`. The recommended value is
   * `electionTicks / 10`.
   */
  readonly heartbeatTicks: number
  /**
   * Returns the election timeout with jitter, in `[electionTicks, 2 × electionTicks)`. The core calls this
   * function on the first tick after each change of role or term.
   */
  readonly randomizedElectionTicks: () => number

  /**
   * The maximum size of the entries in an append, as measured by `Entry.bytesOf`. An entry that exceeds this
   * limit is sent alone.
   */
  readonly messageBytesMax: number
  /** The maximum number of appends in flight to one follower. */
  readonly inflightMessagesMax: number
  /**
   * The maximum size of the entries in flight to one follower, as measured by `Entry.bytesOf`. The last
   * append may take the total over the limit.
   */
  readonly inflightBytesMax: number
  /**
   * The maximum size of the unapplied data in the leader's log. A proposal that would exceed this limit is
   * refused. The noop and the entry that ends a joint configuration are exempt.
   */
  readonly uncommittedBytesMax: number
  /**
   * The maximum size of the committed entries in a Ready, as measured by `Entry.bytesOf`. An entry that
   * exceeds this limit gets a Ready of its own.
   */
  readonly committedBytesPerReadyMax: number

  /** Runs a pre-vote before campaigning, so that a partitioned node does not depose a working leader. */
  readonly preVote: boolean
  /**
   * If true, a leader steps down when a quorum has not responded for `electionTicks`. Voters also ignore
   * candidates while a leader is in contact.
   */
  readonly checkQuorum: boolean
  /** If true, a leader steps down when it applies its own removal, or its demotion to a learner. */
  readonly stepDownOnRemoval: boolean
}

/** Throws if the options are out of range or contradict each other. */
export function check(options: Options): void {
  invariant(options.id > 0, "a member's id is at least 1")
  invariant(options.heartbeatTicks > 0, "a heartbeat takes at least one tick")
  invariant(
    options.electionTicks > options.heartbeatTicks,
    "an election time-out is longer than a heartbeat interval"
  )
  invariant(
    options.inflightMessagesMax > 0 && options.inflightBytesMax > 0,
    "at least one append may be in flight"
  )
}
