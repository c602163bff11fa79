/**
 * The logical clock (Raft thesis §3.4, §6.2). The driver decides how long a tick is.
 *
 * Proof: `test/domain/replication/raft/Election.test.ts`.
 */
import { campaign } from "./Election.ts"
import * as Quorum from "./Quorum.ts"
import { leaveJointIfDue } from "./Reconfiguration.ts"
import { broadcastHeartbeat } from "./Replication.ts"
import type { Leader } from "./Role.ts"
import { isPromotable, type State, votersOf } from "./State.ts"
import { becomeFollower } from "./Transitions.ts"

/** Advances the clock by one tick, and handles any timeout that is now due. */
export function tick(state: State): void {
  if (state.role._tag === "Leader") tickLeader(state, state.role)
  else tickOther(state)
}

function tickOther(state: State): void {
  state.electionTimeoutTicks ??= state.options.randomizedElectionTicks()
  state.ticksSinceElection++
  if (!isPromotable(state) || state.ticksSinceElection < state.electionTimeoutTicks) return
  state.ticksSinceElection = 0
  campaign(state, "timeout")
}

function tickLeader(state: State, leader: Leader): void {
  const { electionTicks, heartbeatTicks } = state.options
  leader.ticks++
  leader.ticksSinceHeartbeat++
  state.ticksSinceElection++
  if (state.ticksSinceElection >= electionTicks) {
    state.ticksSinceElection = 0
    leader.transferee = undefined
    if (state.options.checkQuorum && !isQuorumActive(state, leader)) {
      becomeFollower(state, state.term, undefined)
      return
    }
    leaveJointIfDue(state)
  }
  if (leader.ticksSinceHeartbeat < heartbeatTicks) return
  leader.ticksSinceHeartbeat = 0
  broadcastHeartbeat(state, leader)
}

/** Returns whether a quorum has responded since the last check, and resets the peers' activity flags. */
function isQuorumActive(state: State, leader: Leader): boolean {
  const active = new Map(
    [...leader.progress].map(([id, progress]) => [id, progress.isRecentlyActive])
  )
  for (const [id, progress] of leader.progress) {
    if (id !== state.id) progress.isRecentlyActive = false
  }
  return Quorum.voteResult(votersOf(state), active) === "won"
}
