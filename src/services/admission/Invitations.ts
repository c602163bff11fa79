/**
 * How nodes come in that nobody has to add (SPEC §15): this member invites them, and knows them by that.
 *
 * What must never happen: an invitation that counts twice, or after a restart.
 */
import * as Context from "effect/Context"
import type * as Effect from "effect/Effect"
import type { Caller } from "../../domain/access/Judgement.ts"
import type { InvitationRefused } from "../../domain/members/Errors.ts"
import type { Introduction } from "../../domain/peer/Introduction.ts"
import type { JoinKey } from "../../domain/peer/JoinSecret.ts"

export interface Invited {
  /** What the node is started with: `--join` and this. */
  readonly join: string
  readonly validMillis: number
}

export interface Guest {
  readonly introduction: Introduction
  readonly invitedBy: Caller
  /** It is a member: the invitation is used up. */
  readonly isIn: () => void
  /** It is told why. */
  readonly isNotIn: (why: string) => void
}

export class Invitations extends Context.Service<
  Invitations,
  {
    /** One more, for one node. */
    readonly invite: Effect.Effect<Invited, InvitationRefused>
    /** Has who signs by this public key been invited? The invitation is for that node alone from then on. */
    readonly claims: (by: Buffer, introduction: Introduction) => boolean
    /** It waits, and comes again while it does. Answers what was wrong when it was tried last. */
    readonly letIn: (by: Buffer, introduction: Introduction) => string | undefined
    /** The next one who is to be let in, whose invitation is open still. */
    readonly next: Effect.Effect<Guest>
    /** Of the secret by which this cluster was founded, if this node was started with it. */
    readonly foundingKey: JoinKey | undefined
  }
>()("sealog/Invitations") {}
