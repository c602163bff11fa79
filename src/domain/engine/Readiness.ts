/**
 * Decides whether a load balancer should send requests to this node, and if not, why.
 *
 * An election does not make a node unready, or every failover would take the cluster out of service.
 * Requests wait for the next leader, so a node is unready only after it has had no leader for as long as a
 * request would wait. Proof: `Readiness.test.ts`.
 */
import * as Schema from "effect/Schema"
import type { Halt } from "./Halt.ts"

/** Why requests should go to another node. */
export const Unready = Schema.Struct({
  reason: Schema.Literals(["Halted", "Removed", "RefusedByPeers", "Empty", "NoLeader"]),
  /** A sentence that says what to do. */
  detail: Schema.String
})
export type Unready = typeof Unready.Type

/** What a node knows about itself. */
export interface Standing {
  readonly halted: Halt | undefined
  readonly isRemoved: boolean
  /** No entry of the cluster's log is applied here yet. */
  readonly isEmpty: boolean
  /** How long the node has been without a leader; 0 while it knows the leader. */
  readonly leaderlessMillis: number
  /** The reasons that peers gave for refusing this node. */
  readonly refusals: ReadonlyArray<string>
  /** How long a request waits for a leader. */
  readonly patienceMillis: number
}

/** Returns `undefined` if the node is ready. */
export function unready(standing: Standing): Unready | undefined {
  const { halted, isEmpty, isRemoved, leaderlessMillis, patienceMillis, refusals } = standing
  if (halted !== undefined) {
    return { reason: "Halted", detail: `the node has halted (${halted.error}): ${halted.reason}` }
  }
  if (isRemoved) {
    const detail =
      "the node was removed from the cluster; stop it, and delete its data directory before it joins again"
    return { reason: "Removed", detail }
  }
  // A node that follows a leader can serve requests, even if another member refuses it.
  const isLeaderless = leaderlessMillis > 0
  if (isLeaderless && refusals.length > 0) {
    return { reason: "RefusedByPeers", detail: refusals.join("; ") }
  }
  if (isEmpty) {
    return { reason: "Empty", detail: "this node has not received the cluster's log yet; wait" }
  }
  if (leaderlessMillis < patienceMillis) return undefined
  const seconds = Math.floor(leaderlessMillis / 1_000)
  const detail = `no leader has been known for ${seconds} s; check that a majority of the members is running and reachable`
  return { reason: "NoLeader", detail }
}
