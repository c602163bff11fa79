/**
 * Handles the responses that a leader receives from members (Raft thesis §3.5, §10.2.1).
 *
 * An acknowledgement from another term is never counted: `Step.ts` drops it before calling this module.
 * Proof: `paper.test.ts`, `Simulation.test.ts`.
 */
import type { LogIndex, MemberId } from "../../Ids.ts"
import type { AppendResponse, HeartbeatResponse } from "./Message.ts"
import * as Position from "./Position.ts"
import type { Progress } from "./Progress.ts"
import { confirmReads, releaseEarlyReads } from "./Reading.ts"
import { broadcastAppend, sendAllAppends, sendAppend, tryCommit } from "./Replication.ts"
import type { Leader } from "./Role.ts"
import { type State, send } from "./State.ts"

export function handleAppendResponse(state: State, leader: Leader, message: AppendResponse): void {
  const progress = leader.progress.get(message.from)
  if (progress === undefined) return
  progress.isRecentlyActive = true
  if (message.rejectionHint !== undefined) {
    handleRejection(state, leader, progress, message, message.rejectionHint)
    return
  }
  const isProbed = progress.flow._tag === "Probe" && progress.match === message.index
  if (progress.matched(message.index) || isProbed) handleMatch(state, leader, progress, message)
}

/**
 * Handles a rejected append. The leader searches backwards from the member's `hint` for the last entry that
 * both logs might share, and sends a new append from there.
 */
function handleRejection(
  state: State,
  leader: Leader,
  progress: Progress,
  { from, index }: AppendResponse,
  hint: Position.Position
): void {
  const next = hint.term > 0 ? state.log.lastAgreement(hint).index : hint.index
  if (!progress.rejected(index, next)) return
  if (progress.flow._tag === "Replicate") progress.becomeProbe()
  sendAppend(state, leader, from)
}

/**
 * Handles an accepted append: updates the member's progress, commits the entries that a quorum has stored,
 * and sends more entries.
 */
function handleMatch(
  state: State,
  leader: Leader,
  progress: Progress,
  { from, index }: AppendResponse
): void {
  updateFlow(state, leader, progress, index)
  const isPeer = from !== state.id
  if (tryCommit(state, leader)) {
    releaseEarlyReads(state, leader)
    broadcastAppend(state, leader)
  } else if (isPeer && progress.canLearnCommit(state.log.committed)) {
    sendAppend(state, leader, from)
  }
  if (!isPeer) return
  sendAllAppends(state, leader, from)
  if (from === leader.transferee && progress.match === state.log.lastIndex) {
    sendTimeoutNow(state, from)
  }
}

function updateFlow(
  state: State,
  { appendedBytes, ticks }: Leader,
  progress: Progress,
  index: LogIndex
): void {
  const { flow } = progress
  switch (flow._tag) {
    case "Probe":
      progress.becomeReplicate()
      break
    case "Replicate":
      flow.lag.acknowledged(flow.inflights.freeThrough(index), index, {
        ticks,
        appendedBytes,
        lastIndex: state.log.lastIndex
      })
      break
    case "Snapshot":
      // If the leader's log contains the next entry that the member needs, go back to sending entries. Do so
      // even if the member still lags or the snapshot transfer has not finished.
      if (Position.after(progress.match) >= state.log.firstIndex) {
        progress.becomeProbe()
        progress.becomeReplicate()
      }
      break
  }
}

/**
 * Handles a heartbeat response. Sends any missing entries to the member, and counts the response towards the
 * quorum for pending reads.
 */
export function handleHeartbeatResponse(
  state: State,
  leader: Leader,
  message: HeartbeatResponse
): void {
  const progress = leader.progress.get(message.from)
  if (progress === undefined) return
  progress.isRecentlyActive = true
  progress.resume()
  if (progress.match < state.log.lastIndex || progress.flow._tag === "Probe") {
    sendAppend(state, leader, message.from)
  }
  // Repeat the order to campaign. The transferee misses it while it reconnects, and ignores it while it still
  // has to apply a membership change.
  if (message.from === leader.transferee && progress.match === state.log.lastIndex) {
    sendTimeoutNow(state, message.from)
  }
  confirmReads(state, leader, message)
}

/**
 * Handles a failure to reach a member. The appends in flight are probably lost, so the leader goes back to
 * sending one append at a time (`Probe`).
 */
export function handleUnreachable(leader: Leader, peer: MemberId): void {
  const progress = leader.progress.get(peer)
  if (progress?.flow._tag === "Replicate") progress.becomeProbe()
}

/**
 * Records that a snapshot was delivered, or that sending it failed. Delivered does not mean installed: the
 * member reports the installation in an `AppendResponse`.
 */
export function handleSnapshotReport(leader: Leader, peer: MemberId, isDelivered: boolean): void {
  const progress = leader.progress.get(peer)
  if (progress?.flow._tag === "Snapshot") progress.snapshotReported(isDelivered)
}

/** Asks a member that holds the whole log to campaign immediately (thesis §3.10). */
export function sendTimeoutNow(state: State, to: MemberId): void {
  send(state, { _tag: "TimeoutNow", from: state.id, to, term: state.term })
}
