/**
 * The reads that wait until a quorum confirms that this member is still the leader (Raft thesis §6.4).
 *
 * Reads are numbered in order of arrival, and a heartbeat carries the number of the last read. A member that
 * responds to the heartbeat shows that it still followed this leader after that read arrived. The response
 * therefore counts for that read and all earlier reads, so one round of heartbeats can confirm any number of
 * reads.
 *
 * Each read gets an index that is at least the commit index at the time when the read was requested. The read
 * waits until that index is applied, so it sees every earlier write. If this leader was replaced before the
 * read was requested, no quorum confirms the read. Proof: `Reading.test.ts`.
 */
import type { LogIndex, MemberId } from "../../Ids.ts"
import type { ReadRequest } from "./Message.ts"
import * as Quorum from "./Quorum.ts"

/** A read, and the index that must be applied before it is served. */
export interface PendingRead {
  readonly request: ReadRequest
  readonly index: LogIndex
}

export class ReadQueue {
  /** The unconfirmed reads, oldest first. The first has the number `confirmedCount + 1`. */
  private unconfirmed: Array<PendingRead> = []
  private confirmedCount = 0
  private readonly acknowledged = new Map<MemberId, number>()

  add(read: PendingRead): void {
    this.unconfirmed.push(read)
  }

  /**
   * The sequence number of the newest unconfirmed read, or 0 if there is none. Heartbeats carry this number.
   */
  get position(): number {
    return this.unconfirmed.length === 0 ? 0 : this.lastPosition
  }

  /**
   * The sequence number of the newest read, confirmed or not. A valid response never echoes a higher number.
   */
  get lastPosition(): number {
    return this.confirmedCount + this.unconfirmed.length
  }

  /** Records a member's response to a heartbeat that carried `position`. */
  acknowledge(from: MemberId, position: number): void {
    this.acknowledged.set(from, Math.max(this.acknowledged.get(from) ?? 0, position))
  }

  /** The number of the newest read that the member has confirmed, or 0. */
  acknowledgedBy(id: MemberId): number {
    return this.acknowledged.get(id) ?? 0
  }

  /** Removes and returns the reads that a quorum has confirmed. */
  takeConfirmed(voters: Quorum.JointVoters): ReadonlyArray<PendingRead> {
    const confirmedPosition = Quorum.committedIndex(
      voters,
      (id) => this.acknowledged.get(id) as LogIndex | undefined
    )
    const count = confirmedPosition - this.confirmedCount
    if (count <= 0) return []
    this.confirmedCount = confirmedPosition
    return this.unconfirmed.splice(0, count)
  }
}
