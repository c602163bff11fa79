/**
 * Chooses the successor of a leader that is stopping or low on disk space (Raft thesis §3.10): the recently
 * active voter with the longest matching log. Proof: `Successor.test.ts`.
 */
import type { MemberId } from "../../Ids.ts"
import type { Status } from "./Status.ts"

type LeaderStatus = Pick<Status, "id" | "membership" | "progress">

/**
 * Returns the most up-to-date voter that can take over the leadership. Returns `undefined` if there is no
 * such voter, or if this member is not the leader.
 */
export const successorOf = (status: LeaderStatus): MemberId | undefined => successorsOf(status)[0]

/** Returns the voters that can take over, most up to date first. */
export function successorsOf({ id, membership, progress }: LeaderStatus): ReadonlyArray<MemberId> {
  const candidates = [...progress].filter(
    ([peer, { isRecentlyActive }]) =>
      peer !== id && isRecentlyActive && membership.voters.includes(peer)
  )
  return candidates.toSorted(([, a], [, b]) => b.match - a.match).map(([peer]) => peer)
}
