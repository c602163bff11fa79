/**
 * Handles the messages that a follower receives from its leader (Raft thesis §3.5, §5).
 *
 * A follower acknowledges only entries that are in its log. Its commit index never passes the last entry
 * known to match the leader's log. Proof: `paper.test.ts`, `Simulation.test.ts`.
 */
import type { LogIndex } from "../../Ids.ts"
import * as Membership from "./Membership.ts"
import type { Append, Heartbeat, InstallSnapshot } from "./Message.ts"
import * as Position from "./Position.ts"
import type { Snapshot } from "./Snapshot.ts"
import { type State, send } from "./State.ts"

export function handleAppend(state: State, message: Append): void {
  const { log } = state
  const { entries, previous } = message
  if (previous.index < log.committed) {
    acknowledge(state, message, log.committed)
    return
  }
  const last = log.appendAfter(previousOf(state, message), entries)
  if (last === undefined) {
    reject(state, message)
    return
  }
  if (state.plantedBug === "cutsBehindAppend") truncateAfterAppend(state, message)
  // The logs are known to match only up to the last entry of this append. Later entries in the follower's log
  // may be stale, so do not commit them.
  log.commitThrough(Position.smaller(message.commit, last))
  acknowledge(state, message, last)
}

export function handleHeartbeat(state: State, message: Heartbeat): void {
  state.log.commitThrough(message.commit)
  send(state, {
    _tag: "HeartbeatResponse",
    from: state.id,
    to: message.from,
    term: state.term,
    readPosition: message.readPosition
  })
}

/**
 * Installs a snapshot and acknowledges it. If the snapshot is not needed, replies with this member's commit
 * index, so that the leader sends entries from there.
 */
export function handleInstallSnapshot(state: State, message: InstallSnapshot): void {
  const { log } = state
  const isRestored = tryRestore(state, message.snapshot)
  acknowledge(state, message, isRestored ? log.lastIndex : log.committed)
}

/**
 * Replaces the log with the snapshot. Returns false instead if the snapshot is stale, does not list this
 * member, or ends at an entry that the log already holds.
 */
function tryRestore(state: State, snapshot: Snapshot): boolean {
  const { log } = state
  if (snapshot.index <= log.committed) return false
  if (!Membership.isMember(snapshot.membership, state.id)) return false
  if (log.matches(snapshot) && state.plantedBug !== "snapshotLosesTail") {
    log.commitThrough(snapshot.index)
    return false
  }
  log.restore(snapshot)
  state.membership = snapshot.membership
  return true
}

function acknowledge(state: State, message: Append | InstallSnapshot, index: LogIndex): void {
  const { id: from, term } = state
  const to = message.from
  send(state, { _tag: "AppendResponse", from, to, term, index, rejectionHint: undefined })
}

/**
 * Rejects an append. The response includes the last position at which the two logs might match, so that the
 * leader can retry from there.
 */
function reject(state: State, { from: leader, previous }: Append): void {
  const { id: from, log, term } = state
  const rejectionHint = log.lastAgreement({
    term: previous.term,
    index: Position.smaller(previous.index, log.lastIndex)
  })
  send(state, {
    _tag: "AppendResponse",
    from,
    to: leader,
    term,
    index: previous.index,
    rejectionHint
  })
}

/**
 * Returns the position that this member's log must hold for the append to be accepted. That is normally the
 * message's `previous` field. The test-only bug `appendsWithoutMatch` substitutes the term from this member's
 * own log, so that a different term goes unnoticed.
 */
function previousOf(state: State, { previous }: Append): Position.Position {
  if (state.plantedBug !== "appendsWithoutMatch") return previous
  return { term: state.log.term(previous.index) ?? previous.term, index: previous.index }
}

/** A deliberate bug for tests (`PlantedBug`): truncates the log after the last entry of the append. */
function truncateAfterAppend(state: State, { entries }: Append): void {
  const last = entries.at(-1)
  if (last !== undefined && last.index > state.log.committed) state.log.append([last])
}
