/**
 * Leadership transfer (Raft thesis §3.10).
 *
 * The leader stops accepting proposals, brings the transferee up to date and asks it to campaign. If the
 * transfer does not finish within an election timeout, the leader resumes normal operation.
 * Proof: `Transfer.test.ts`.
 */
import type { MemberId } from "../../Ids.ts"
import { sendTimeoutNow } from "./Acknowledgement.ts"
import * as Membership from "./Membership.ts"
import { sendAppend } from "./Replication.ts"
import type { Leader } from "./Role.ts"
import { type State, send } from "./State.ts"

/**
 * Starts a transfer, or forwards the request to the leader. Does nothing if no leader is known. A leader
 * gives up after an election time-out and `extraTicks`.
 */
export function requestTransfer(state: State, transferee: MemberId, extraTicks = 0): void {
  const { role } = state
  if (role._tag === "Leader") {
    handleTransfer(state, role, transferee, extraTicks)
  } else if (role._tag === "Follower" && role.leader !== undefined) {
    const { id: from, term } = state
    send(state, { _tag: "TransferLeadership", from, to: role.leader, term, transferee })
  }
}

/**
 * Starts a transfer to `transferee`, replacing any transfer to another member. If `transferee` is the leader
 * itself, this cancels the current transfer and starts no new one.
 */
function handleTransfer(
  state: State,
  leader: Leader,
  transferee: MemberId,
  extraTicks: number
): void {
  const progress = leader.progress.get(transferee)
  if (progress === undefined || Membership.isLearner(state.membership, transferee)) return
  if (leader.transferee === transferee) return
  leader.transferee = undefined
  if (transferee === state.id) return
  state.ticksSinceElection = 0 - extraTicks
  leader.transferee = transferee
  if (progress.match === state.log.lastIndex) sendTimeoutNow(state, transferee)
  else sendAppend(state, leader, transferee)
}
