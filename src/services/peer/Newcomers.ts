/**
 * Decides about members that joined while this node was away, by asking the members it knows (SPEC §9).
 *
 * This node never follows a removed member just because other members once signed for its key.
 * Proof: `test/layers/peer/Newcomers.test.ts`, `test/security/RemovedMember.test.ts`.
 */
import * as Context from "effect/Context"
import type * as Effect from "effect/Effect"
import type { Incarnation, MemberId, NodeName, Pin } from "../../domain/Ids.ts"
import type { NewcomerUnknown } from "../../domain/members/Errors.ts"
import type { Standing } from "../../domain/members/Standing.ts"

/** A node that claims to be a member and has a voucher from a known member, but has no row on this node. */
export interface Newcomer {
  readonly id: MemberId
  /** The name that the node claims. Vouchers do not cover it. */
  readonly nodeName: NodeName
  readonly incarnation: Incarnation
  readonly pin: Pin
}

/** `asking`: no inquiry has finished yet. `unanswered`: the last inquiry got no answer. */
export type Decision = Exclude<Standing, "unknown"> | "asking" | "unanswered"

/** Asks one member about a newcomer; `undefined` if the member does not answer. */
export type Ask = (member: MemberId, newcomer: Newcomer) => Effect.Effect<Standing | undefined>

export class Newcomers extends Context.Service<
  Newcomers,
  {
    /** Returns the current decision at once. Starts an inquiry unless one is running or has decided. */
    readonly decide: (newcomer: Newcomer, members: ReadonlyArray<MemberId>) => Decision
    /** Returns the nodes that connected recently and are waiting for a member's answer or an operator. */
    readonly unanswered: () => ReadonlyArray<Newcomer>
    /** Forgets newcomers below this id. This node's own rows now decide about them. */
    readonly forgetBelow: (nextMemberId: MemberId) => void
    /** Durably trusts the key of an unanswered newcomer. `id` is required if several have this name. */
    readonly accept: (nodeName: NodeName, id?: MemberId) => Effect.Effect<Newcomer, NewcomerUnknown>
    /** Called once, by the component that connects to members. No inquiry starts before that. */
    readonly askedBy: (ask: Ask) => void
  }
>()("sealog/Newcomers") {}
