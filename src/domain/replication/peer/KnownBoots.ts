/**
 * An *opening* is one start of a node on its data directory. A node remembers each peer's latest opening in
 * order to detect a rolled-back disk. This module limits the number of remembered openings (SPEC §3).
 *
 * A *stranger* is a peer that is not in this node's member list. The stranger may have joined recently, so
 * this node accepts the stranger and stores its opening. The number of stored strangers is limited, because
 * an attacker could invent any number of data directory ids (`Incarnation`).
 *
 * A member's opening is never forgotten. At the limit, this node may evict the opening of a stranger that has
 * not connected since this node started. A stranger that has connected keeps its opening, because an eviction
 * would hide a rollback of that stranger's disk.
 * Proof: `KnownBoots.test.ts`.
 */
import * as Result from "effect/Result"
import type { Incarnation, MemberId } from "../../Ids.ts"
import * as Limits from "../../Limits.ts"
import { PeerOpeningsFull } from "./Errors.ts"
import type { SeenOpening } from "./Handshake.ts"

export type Openings = ReadonlyMap<Incarnation, SeenOpening>

/** The members that this node knows. */
export interface KnownMembers {
  readonly incarnations: ReadonlySet<Incarnation>
  /** The next member id to assign. Lower ids are never assigned again. */
  readonly nextMemberId: MemberId
}

/** What a peer sent in its greeting: its identity, its boot count and its current opening id. */
export interface Heard {
  readonly incarnation: Incarnation
  readonly memberId: MemberId
  readonly seen: SeenOpening
}

/** Decides which peers' boot counts to store. A node creates one mutable instance at each start. */
export class KnownBoots {
  private members: KnownMembers | undefined = undefined
  /**
   * The member ids that peers outside the member list have claimed since this node started. The limit on such
   * peers (`Limits.strangersMax`) keeps this map from growing without bound.
   */
  private readonly claims = new Map<Incarnation, MemberId>()

  /**
   * Updates the set of members. Each removed member is entered in `claims` with the member id 0, so that
   * `withoutFormer` drops the record of that member's latest start. The record is no longer needed, because a
   * removed member can never return.
   */
  know(members: KnownMembers): void {
    for (const incarnation of this.members?.incarnations ?? []) {
      if (!members.incarnations.has(incarnation)) this.claims.set(incarnation, 0 as MemberId)
    }
    for (const incarnation of members.incarnations) this.claims.delete(incarnation)
    this.members = members
  }

  /**
   * Returns a copy of `openings` that records the peer's current start. Returns `undefined` if `openings`
   * already holds the same or a higher boot count for the peer.
   */
  with(openings: Openings, peer: Heard): Result.Result<Openings | undefined, PeerOpeningsFull> {
    const { incarnation, seen } = peer
    const previous = openings.get(incarnation)
    if (previous !== undefined && seen.bootCount <= previous.bootCount) {
      this.claim(peer)
      return Result.succeed(undefined)
    }
    const remaining = this.withoutFormer(openings)
    if (!this.isMember(incarnation) && !remaining.has(incarnation) && !this.makeRoom(remaining)) {
      return Result.fail(new PeerOpeningsFull({ strangersMax: Limits.strangersMax }))
    }
    this.claim(peer)
    return Result.succeed(remaining.set(incarnation, seen))
  }

  private isMember(incarnation: Incarnation): boolean {
    return this.members?.incarnations.has(incarnation) === true
  }

  private claim({ incarnation, memberId }: Heard): void {
    if (!this.isMember(incarnation)) this.claims.set(incarnation, memberId)
  }

  /**
   * Returns a copy of `openings` without the nodes that can never become members. Such a node either was
   * removed from the cluster, or claims a member id that was assigned to another node.
   */
  private withoutFormer(openings: Openings): Map<Incarnation, SeenOpening> {
    const remaining = new Map(openings)
    for (const [incarnation, memberId] of this.claims) {
      if (this.members === undefined || memberId >= this.members.nextMemberId) continue
      remaining.delete(incarnation)
      this.claims.delete(incarnation)
    }
    return remaining
  }

  /**
   * Makes room for one more *stranger*, a peer that is not in the member list. At the limit, evicts a
   * stranger that has not connected since this node started. Returns false if no stranger can be evicted.
   */
  private makeRoom(remaining: Map<Incarnation, SeenOpening>): boolean {
    const strangers = [...remaining.keys()].filter((incarnation) => !this.isMember(incarnation))
    if (strangers.length < Limits.strangersMax) return true
    const leftover = strangers.find((incarnation) => !this.claims.has(incarnation))
    // Evict nothing until the member list has loaded. Without that list, members cannot be distinguished from
    // other peers, so `leftover` could be a member.
    if (leftover === undefined || this.members === undefined) return false
    return remaining.delete(leftover)
  }
}
