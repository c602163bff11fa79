/**
 * Decides when a leader with too little disk space transfers the leadership, and to which member (SPEC §8).
 * Every member checks its disk periodically.
 *
 * Three rules keep members from passing the leadership back and forth:
 * 1. A node hands over at most once a minute.
 * 2. A member is skipped if it answers that it cannot lead.
 * 3. The previous leader is picked only if it explicitly answers that it can lead.
 *
 * Proof: `test/domain/replication/engine/SpaceHandOver.test.ts`.
 */
import type { MemberId } from "../../Ids.ts"
import type { Status } from "../raft/Status.ts"
import { successorsOf } from "../raft/Successor.ts"

/** The minimum time between two hand-overs by the same node. */
export const pauseMillis = 60_000

/** If no member could take over the leadership, the leader waits this long before it asks again. */
export const askAgainMillis = 10_000

/** What a node remembers between its periodic checks of free disk space. */
export interface Memory {
  /** The most recent leader other than this node. */
  readonly followed: MemberId | undefined
  /** The earliest time at which this node asks other members to take over the leadership. */
  readonly notBeforeMillis: number
}

export const initial: Memory = { followed: undefined, notBeforeMillis: 0 }

export interface Seen {
  readonly status: Status
  /** Whether this node refuses users' requests for lack of space. */
  readonly isLow: boolean
  readonly nowMillis: number
}

/**
 * Decides whether a hand-over is due. The returned list `asked` holds the members that might take over the
 * leadership, most up-to-date first. The caller asks each of these members whether it can lead. If no
 * hand-over is due, the list is empty.
 */
export function look(
  memory: Memory,
  { isLow, nowMillis, status }: Seen
): { readonly memory: Memory; readonly asked: ReadonlyArray<MemberId> } {
  if (status.role !== "Leader") {
    return { memory: { ...memory, followed: status.leader ?? memory.followed }, asked: [] }
  }
  const candidates = isLow && nowMillis >= memory.notBeforeMillis ? successorsOf(status) : []
  if (candidates.length === 0) return { memory, asked: candidates }
  return { memory: { ...memory, notBeforeMillis: nowMillis + askAgainMillis }, asked: candidates }
}

/** A member's answer. `canLead` is `undefined` if the member is unreachable. */
export interface Answer {
  readonly member: MemberId
  readonly canLead: boolean | undefined
}

/**
 * Picks the next leader: the first member that says it can lead. If there is none, picks the first member
 * whose `canLead` is unknown. This fallback skips the previous leader, which might be low on space too.
 */
export const chosen = (
  { followed }: Memory,
  answers: ReadonlyArray<Answer>
): MemberId | undefined =>
  answers.find(({ canLead }) => canLead === true)?.member ??
  answers.find(({ canLead, member }) => canLead === undefined && member !== followed)?.member

/** Call this when a hand-over starts. The next attempt must wait a minute, even if this attempt fails. */
export const begun = (memory: Memory, nowMillis: number): Memory => ({
  ...memory,
  notBeforeMillis: nowMillis + pauseMillis
})
