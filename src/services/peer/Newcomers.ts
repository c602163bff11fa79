/**
 * Members that joined while this node was away, and what the members that it knows say about them (SPEC §9).
 *
 * What must never happen: a removed member that is followed because other members once signed for its key.
 * Proof: `test/layers/peer/Newcomers.test.ts`, `test/security/RemovedMember.test.ts`.
 */
import * as Context from "effect/Context"
import type * as Effect from "effect/Effect"
import type { Incarnation, MemberId, NodeName, Pin } from "../../domain/Ids.ts"
import type { NewcomerUnknown } from "../../domain/members/Errors.ts"
import type { Standing } from "../../domain/members/Standing.ts"

/** A node that greets as a member, whose row this node does not have, and whose key a known member signed. */
export interface Newcomer {
  readonly id: MemberId
  /** As it calls itself: no member has signed the name. */
  readonly nodeName: NodeName
  readonly incarnation: Incarnation
  readonly pin: Pin
}

/** `asking`: no inquiry has ended yet. `unanswered`: the last one ended without an answer. */
export type Decision = Exclude<Standing, "unknown"> | "asking" | "unanswered"

/** Asks one member about a newcomer; `undefined` if the member does not answer. */
export type Ask = (member: MemberId, newcomer: Newcomer) => Effect.Effect<Standing | undefined>

export class Newcomers extends Context.Service<
  Newcomers,
  {
    /** Synchronous: starts an inquiry among these members unless one runs or has decided. */
    readonly decide: (newcomer: Newcomer, members: ReadonlyArray<MemberId>) => Decision
    /** Nodes that have greeted lately, and wait for a member that answers or for an operator. */
    readonly unanswered: () => ReadonlyArray<Newcomer>
    /** The rows of this node decide about ids below this one. */
    readonly forgetBelow: (nextMemberId: MemberId) => void
    /** Trusts the key of an unanswered newcomer, durably. `id`: needed if several have this name. */
    readonly accept: (nodeName: NodeName, id?: MemberId) => Effect.Effect<Newcomer, NewcomerUnknown>
    /** Called once, by the part that has connections to members; no inquiry starts before. */
    readonly askedBy: (ask: Ask) => void
  }
>()("sealog/Newcomers") {}
