/**
 * Decides whether to accept a member that joined while this node was offline. To decide, this node asks the
 * members that it already knows (SPEC §9).
 *
 * The newcomer presents vouchers: signatures that other members made for the newcomer's public key. Vouchers
 * do not prove that the newcomer is still a member, because a removed member keeps its vouchers. So this node
 * does not accept the newcomer as leader on vouchers alone.
 * Proof: `test/layers/replication/peer/Newcomers.test.ts`, `test/security/RemovedMember.test.ts`.
 */
import * as Context from "effect/Context"
import type * as Effect from "effect/Effect"
import type { Incarnation, MemberId, NodeName, Pin } from "../../domain/Ids.ts"
import type { NewcomerUnknown } from "../../domain/membership/members/Errors.ts"
import type { MembershipVerdict } from "../../domain/membership/members/MembershipVerdict.ts"

/**
 * A peer that is missing from this node's member list, but presents a voucher. A voucher is a known member's
 * signature for the newcomer's public key.
 */
export interface Newcomer {
  readonly id: MemberId
  /** The name that the newcomer claims. It is unverified, because a voucher does not cover the name. */
  readonly nodeName: NodeName
  readonly incarnation: Incarnation
  readonly pin: Pin
}

/**
 * What the known members say about a newcomer. `asking` means that the first round of questions has not
 * finished. `unanswered` means that the last round got no answer.
 */
export type Decision = Exclude<MembershipVerdict, "unknown"> | "asking" | "unanswered"

/** Asks one member about a newcomer. Returns `undefined` if the member does not answer. */
export type Ask = (
  member: MemberId,
  newcomer: Newcomer
) => Effect.Effect<MembershipVerdict | undefined>

export class Newcomers extends Context.Service<
  Newcomers,
  {
    /**
     * Returns the current decision without waiting. If the decision is `asking` or `unanswered`, also starts
     * a round of questions to `members`, unless a round is already running.
     */
    readonly decide: (newcomer: Newcomer, members: ReadonlyArray<MemberId>) => Decision
    /**
     * Returns the newcomers that connected recently and for which `decide` returns `unanswered`. An operator
     * can trust such a newcomer by calling `accept`.
     */
    readonly unanswered: () => ReadonlyArray<Newcomer>
    /**
     * Forgets the newcomers whose member ids are below `nextMemberId`. This node no longer needs to ask about
     * those newcomers, because it has applied the log entries that added them to the cluster.
     */
    readonly forgetBelow: (nextMemberId: MemberId) => void
    /**
     * Trusts a newcomer at an operator's request, without a member's confirmation. Durably stores the
     * newcomer's pin (public key hash). `id` is required if several newcomers have this name.
     */
    readonly accept: (nodeName: NodeName, id?: MemberId) => Effect.Effect<Newcomer, NewcomerUnknown>
    /** Sets the function that asks a member about a newcomer. Called once, before any member is asked. */
    readonly askedBy: (ask: Ask) => void
  }
>()("sealog/Newcomers") {}
