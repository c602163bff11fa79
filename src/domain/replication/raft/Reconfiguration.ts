/**
 * Advances the applied index and changes the configuration as entries are applied (Raft thesis §4).
 *
 * A new configuration takes effect when its `membership` entry is applied, not when that entry is appended.
 * No further change is proposed until that entry is applied (SPEC §15).
 * Proof: `Reconfiguration.test.ts`.
 */
import type { LogIndex, MemberId } from "../../Ids.ts"
import { invariant } from "../../Invariant.ts"
import type { Entry } from "./Entry.ts"
import { dataBytesOf } from "./Entry.ts"
import * as Membership from "./Membership.ts"
import * as MembershipChange from "./MembershipChange.ts"
import * as Position from "./Position.ts"
import { Progress } from "./Progress.ts"
import { propose } from "./Proposing.ts"
import { broadcastAppend, tryCommit, trySendAppend } from "./Replication.ts"
import type { Leader } from "./Role.ts"
import { forEachPeer, type State } from "./State.ts"
import { becomeFollower } from "./Transitions.ts"

/** Makes a committed change effective at this member. */
export function applyMembershipChange(
  state: State,
  change: MembershipChange.MembershipChange
): Membership.Membership {
  const result = MembershipChange.apply(state.membership, change)
  invariant(result._tag === "Changed", "a change that cannot be made is never proposed")
  state.membership = result.membership
  if (state.role._tag === "Leader") lead(state, state.role, result.joined)
  return result.membership
}

/** Continues to lead in the new configuration, or steps down if the leader is no longer a voter. */
function lead(state: State, leader: Leader, joined: ReadonlyArray<MemberId>): void {
  const { membership } = state
  leader.progress = trackMembers(leader.progress, {
    members: Membership.allMembers(membership),
    joined,
    lastIndex: state.log.lastIndex,
    limits: {
      messagesMax: state.options.inflightMessagesMax,
      bytesMax: state.options.inflightBytesMax
    }
  })
  // Without `stepDownOnRemoval`, a removed leader leads until it is replaced, but is not part of any quorum.
  if (state.options.stepDownOnRemoval && !Membership.isVoter(membership, state.id)) {
    becomeFollower(state, state.term, undefined)
    return
  }
  if (tryCommit(state, leader)) {
    broadcastAppend(state, leader)
  } else {
    forEachPeer(state, leader, (peer) => {
      trySendAppend(state, leader, peer, { evenIfEmpty: false })
    })
  }
  const { transferee } = leader
  if (transferee !== undefined && !Membership.isVoter(membership, transferee)) {
    leader.transferee = undefined
  }
}

/**
 * Returns the replication progress of each member, ordered by id.
 *
 * The leader does not know how much of the log a new member has, so the first append to that member starts at
 * the leader's last entry. A new member is also marked as recently active. Otherwise, the leader could fail a
 * quorum check before that member has had time to respond.
 */
export function trackMembers(
  progress: ReadonlyMap<MemberId, Progress>,
  options: {
    readonly members: ReadonlyArray<MemberId>
    readonly joined: ReadonlyArray<MemberId>
    readonly lastIndex: LogIndex
    readonly limits: { readonly messagesMax: number; readonly bytesMax: number }
  }
): ReadonlyMap<MemberId, Progress> {
  const joined = new Set(options.joined)
  return new Map(
    options.members.map((id) => {
      const existing = joined.has(id) ? undefined : progress.get(id)
      return [id, existing ?? joinedProgress(options)]
    })
  )
}

const joinedProgress = (options: {
  readonly lastIndex: LogIndex
  readonly limits: { readonly messagesMax: number; readonly bytesMax: number }
}): Progress =>
  new Progress({
    match: Position.noIndex,
    next: Position.larger(options.lastIndex, Position.after(Position.noIndex)),
    isRecentlyActive: true,
    limits: options.limits
  })

/**
 * Advances the applied index to the last of `entries`. On a leader, the size of these entries no longer
 * counts towards `uncommittedBytesMax`. If one of them began a joint configuration with `autoLeave`, the
 * leader now proposes to end that configuration.
 */
export function entriesApplied(state: State, entries: ReadonlyArray<Entry>): void {
  const last = entries.at(-1)
  if (last === undefined) return
  appliedThrough(state, last.index)
  if (state.role._tag !== "Leader") return
  const { uncommittedBytes } = state.role
  state.role.uncommittedBytes = Math.max(0, uncommittedBytes - dataBytesOf(entries))
}

/** Call this once a snapshot is installed. All entries up to `index` then count as applied. */
export function snapshotInstalled(state: State, index: LogIndex): void {
  state.log.snapshotInstalled(index)
  appliedThrough(state, index)
}

function appliedThrough(state: State, index: LogIndex): void {
  state.log.appliedThrough(Position.larger(index, state.log.applied))
  leaveJointIfDue(state)
}

/**
 * Proposes to end the joint configuration, if `autoLeave` is set and no change is pending.
 *
 * One attempt is not always enough, because proposals are refused during a leadership transfer. To retry, the
 * leader calls this function whenever it has applied entries. An idle group applies no entries, so the leader
 * also calls the function once per election timeout.
 */
export function leaveJointIfDue(state: State): void {
  const { log, membership, role } = state
  if (role._tag !== "Leader" || !membership.autoLeave) return
  if (log.applied < role.membershipPendingUntil) return
  propose(state, [{ kind: "membership", data: MembershipChange.encode(MembershipChange.leaving) }])
}
