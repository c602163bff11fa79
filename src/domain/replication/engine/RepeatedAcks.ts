/**
 * Leaves out a follower's answer to an append that brought a new commit index, but no new entry (SPEC §9).
 * That answer would repeat the previous acknowledgement, and wake the leader for nothing.
 *
 * If the previous acknowledgement was lost, the leader sends another append after each heartbeat. The
 * follower's commit index cannot pass the end of its log, so it soon stands still, and the follower answers.
 * Proof: `test/domain/replication/engine/RepeatedAcks.test.ts`,
 * `test/layers/replication/engine/LoneWrite.test.ts`.
 */
import type { LogIndex } from "../../Ids.ts"
import type { AppendResponse, Message } from "../raft/Message.ts"

/** Remembers the latest answer of one member. Mutable. */
export class RepeatedAcks {
  private last: AppendResponse | undefined = undefined
  private commit: LogIndex | undefined = undefined

  /** Call this once for each `Ready`, with the member's commit index. Returns the messages to send. */
  filter(messages: ReadonlyArray<Message>, commit: LogIndex): ReadonlyArray<Message> {
    const isCommitNew = commit !== this.commit
    this.commit = commit
    return messages.filter((message) => {
      if (message._tag !== "AppendResponse") return true
      const { last } = this
      this.last = message
      return !(isCommitNew && last !== undefined && isSameAck(last, message))
    })
  }
}

const isSameAck = (first: AppendResponse, second: AppendResponse): boolean =>
  first.rejectionHint === undefined &&
  second.rejectionHint === undefined &&
  first.to === second.to &&
  first.term === second.term &&
  first.index === second.index
