/**
 * Decides whether a load balancer should send requests to this node, and if not, why.
 *
 * A node that loses its leader normally stays ready for as long as a request would wait for a new leader
 * (`patienceMillis`). Without this grace period, every election would take all nodes out of the load
 * balancer. A node gets no grace period if its peers reject its connections. Proof: `Readiness.test.ts`.
 */
import * as Schema from "effect/Schema"
import * as PrintableText from "../../PrintableText.ts"
import * as DiskWait from "./DiskWait.ts"
import type { Halt } from "./Halt.ts"

/** The reason why this node is not ready to serve requests. */
export const Unready = Schema.Struct({
  /** The cause in a form that programs can match on. */
  reason: Schema.Literals(["Halted", "Removed", "RefusedByPeers", "Empty", "NoLeader"]),
  /** A sentence that says what to do. */
  detail: Schema.String
})
export type Unready = typeof Unready.Type

/** Returns the line with which a probe answers. */
export const textOf = ({ detail, reason }: Unready): string =>
  PrintableText.inLine(`${reason}: ${detail}`)

/** The facts about a node that determine whether it is ready. */
export interface Standing {
  readonly halted: Halt | undefined
  readonly isRemoved: boolean
  /** True if a leader knew of entries that this node had acknowledged, and no longer has. */
  readonly isRolledBack?: boolean
  /** The disk for which the node waits while the other members go on. */
  readonly hungDisk?: DiskWait.Disk | undefined
  /** True if the node has not applied any entry of the cluster's log yet. */
  readonly isEmpty: boolean
  /** How long the node has been without a leader. The value is 0 while a leader is known. */
  readonly leaderlessMillis: number
  /** How long a commit has been waiting for the database, if the log is in one. */
  readonly databaseWaitMillis?: number | undefined
  /** The reasons that other members gave for rejecting this node's connections. */
  readonly refusals: ReadonlyArray<string>
  /** How long a request waits for a leader. */
  readonly patienceMillis: number
}

/** What a node says after it has noticed that its log went back in time (SPEC §26). */
export const rolledBack =
  "this node lacks entries that it has acknowledged, according to the leader, so it no longer votes. If its volume was restored from an older copy, stop the node and run `sealog member replace`. If the leader is faulty instead, stop that leader, and restart this node once with --forget-rollback"

/** A restart of the database takes less, and requests outlast it. */
export const databaseWaitMillisMax = 5_000

/** Returns `undefined` if the node is ready. */
export function unready(standing: Standing): Unready | undefined {
  const { halted, isEmpty, isRemoved, leaderlessMillis, patienceMillis, refusals } = standing
  if (halted !== undefined) {
    return { reason: "Halted", detail: `the node has halted (${halted.error}): ${halted.reason}` }
  }
  if (isRemoved) {
    const detail =
      "the node was removed from the cluster; stop it once `sealog status --check` passes at a member, and delete its data directory before it joins again"
    return { reason: "Removed", detail }
  }
  // Earlier releases cannot decode a new reason. This one is true too: the node follows no leader.
  if (standing.isRolledBack === true) return { reason: "NoLeader", detail: rolledBack }
  const { databaseWaitMillis = 0, hungDisk } = standing
  if (hungDisk !== undefined) return { reason: "NoLeader", detail: DiskWait.detailOf(hungDisk) }
  if (databaseWaitMillis >= databaseWaitMillisMax) {
    const detail = `the database has not confirmed a commit for ${Math.floor(databaseWaitMillis / 1_000)} s`
    return { reason: "NoLeader", detail }
  }
  // Rejected connections matter only while there is no leader. With a leader, the node can still serve.
  const isLeaderless = leaderlessMillis > 0
  if (isLeaderless && refusals.length > 0) {
    return { reason: "RefusedByPeers", detail: refusals.join("; ") }
  }
  if (isEmpty) {
    return {
      reason: "Empty",
      detail: "this node has not received the cluster's log yet; wait until it has"
    }
  }
  if (leaderlessMillis < patienceMillis) return undefined
  const seconds = Math.floor(leaderlessMillis / 1_000)
  const detail = `no leader has been known for ${seconds} s; check that a majority of the members is running and reachable`
  return { reason: "NoLeader", detail }
}
