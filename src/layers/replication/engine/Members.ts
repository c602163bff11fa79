/**
 * Passes membership changes to the Raft core and the transport, and detects when this node is removed
 * (SPEC §15).
 *
 * A change of membership takes effect when its log entry is applied, so the core and the applied state always
 * agree on the members. If this node is the sole voter, at start-up or after a change, it starts an election
 * at once. Otherwise the usual election time-out applies.
 * Proof: `test/simulation/Simulation.test.ts`, `test/layers/replication/engine/RaftEngineCluster.test.ts`.
 */
import * as Effect from "effect/Effect"
import type { LogIndex, MemberId } from "../../../domain/Ids.ts"
import { invariant } from "../../../domain/Invariant.ts"
import * as Level from "../../../domain/membership/level/Level.ts"
import type { Member } from "../../../domain/membership/members/Member.ts"
import * as Members from "../../../domain/membership/members/Members.ts"
import {
  MembershipChangeRefused,
  MembershipOutcomeUnknown,
  NodeStopped,
  NotLeader
} from "../../../domain/replication/engine/Errors.ts"
import type { AppliedOutcome } from "../../../domain/replication/engine/Outcome.ts"
import type { ProposalEvent } from "../../../domain/replication/engine/PendingProposals.ts"
import type { Entry } from "../../../domain/replication/raft/Entry.ts"
import * as Membership from "../../../domain/replication/raft/Membership.ts"
import type { Raft } from "../../../domain/replication/raft/Raft.ts"
import type { Telemetry } from "../../../services/base/Telemetry.ts"
import type { Boot } from "../../../services/node/Boot.ts"
import type { Applier } from "../../../services/replication/Applier.ts"
import type {
  ChangeMembershipFailure,
  MembershipApplied
} from "../../../services/replication/RaftEngine.ts"
import type { Peer, Transport } from "../../../services/replication/Transport.ts"

export interface Parts {
  readonly raft: Raft
  readonly applier: Applier["Service"]
  readonly opening: Boot["Service"]
  readonly telemetry: Telemetry["Service"]
  readonly transport: Transport["Service"]
}

export class RaftEngineMembers {
  private readonly parts: Parts
  /** Whether the members changed in this round. If so, `settle` updates the peers. */
  private hasChanged = false
  private wasRemoved: boolean

  constructor(parts: Parts) {
    this.parts = parts
    this.wasRemoved = this.isRemoved
  }

  /**
   * Whether this node has been removed from the cluster. A joining node is missing from its own member list
   * until it applies the entry that adds it. Such a node does not count as removed.
   */
  get isRemoved(): boolean {
    const { applier, opening } = this.parts
    const { byId, nextMemberId } = applier.members
    return opening.memberId < nextMemberId && !byId.has(opening.memberId)
  }

  /** At start-up: gives the transport its peers, and campaigns if this node is the sole voter. */
  begin(): void {
    this.setPeers()
    this.campaignIfAlone()
  }

  /** Passes an applied membership change to the core. Call this between the core's `ready` and `advance`. */
  applied({ data, index }: Entry, applied: AppliedOutcome): void {
    if (applied._tag === "Level") this.replaced()
    if (applied._tag !== "Membership") return
    const change = Members.effective(data, applied.outcome)
    if (change === undefined) return
    const membership = this.parts.raft.applyMembershipChange(change)
    this.hasChanged = true
    this.parts.telemetry.report({
      _tag: "MembershipChanged",
      index,
      voterCount: Membership.allVoters(membership).length,
      learnerCount: membership.learners.length,
      isJoint: Membership.isJoint(membership)
    })
  }

  /**
   * Marks the member list as changed. Call this after a snapshot is installed or the cluster's level is
   * raised. The level matters because a higher level can add fields to the members' records, such as the hash
   * of each member's public key.
   */
  replaced(): void {
    this.hasChanged = true
  }

  /**
   * Passes the new member list to the transport. Call this only at the end of the round. An earlier call
   * would disconnect a removed member before the member learns that its removal is committed.
   */
  settle(): void {
    if (!this.hasChanged) return
    this.hasChanged = false
    this.setPeers()
    if (this.isRemoved && !this.wasRemoved) {
      const { index } = this.parts.applier.position
      this.parts.telemetry.report({ _tag: "Removed", index })
    }
    this.wasRemoved = this.isRemoved
    this.campaignIfAlone()
  }

  private setPeers(): void {
    const { applier, opening, transport } = this.parts
    const { byId, level, nextMemberId } = applier.members
    const roster = { nextMemberId, isPinned: level >= Level.memberPins }
    transport.setPeers(peersOf(byId.values(), opening.memberId), roster)
  }

  /** Starts an election at once if this node is the only voter, because it needs no other vote. */
  campaignIfAlone(): void {
    const { raft } = this.parts
    const { id, membership, role } = raft.status()
    if (role === "Follower" && Membership.isAlone(membership, id)) raft.campaign()
  }
}

/** Returns the other members that have an address. */
export const peersOf = (members: Iterable<Member>, self: MemberId): ReadonlyArray<Peer> =>
  [...members].flatMap(({ address, id, incarnation, nodeName, pin }) =>
    id === self || address === undefined ? [] : [{ id, nodeName, incarnation, address, pin }]
  )

/** Converts the outcome of a proposed membership change into the caller's answer. */
export function changeAnswer(
  index: LogIndex,
  event: ProposalEvent
): Effect.Effect<MembershipApplied, ChangeMembershipFailure> {
  switch (event._tag) {
    case "Applied":
      invariant(event.outcome._tag === "Membership", "a membership change has a Membership outcome")
      return event.outcome.outcome._tag === "Refused"
        ? Effect.fail(new MembershipChangeRefused({ reason: event.outcome.outcome.reason }))
        : Effect.succeed({ index, configuration: event.outcome.outcome.configuration })
    case "TermLeft":
    case "Covered":
      return Effect.fail(new MembershipOutcomeUnknown({ index }))
    case "Superseded":
      return Effect.fail(new NotLeader({ leader: undefined }))
    case "Stopped":
      return Effect.fail(new NodeStopped({ reason: event.reason }))
  }
}
