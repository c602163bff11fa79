/**
 * Issues and checks invitations, which let a node join without `member add` (SPEC §15).
 *
 * An invitation admits at most one node. If the issuing member restarts, the invitation becomes invalid.
 */
import * as Context from "effect/Context"
import type * as Effect from "effect/Effect"
import type { Caller } from "../../domain/membership/access/AccessPolicy.ts"
import type { InvitationRefused } from "../../domain/membership/members/Errors.ts"
import type { Introduction } from "../../domain/replication/peer/Introduction.ts"
import type { JoinKey } from "../../domain/replication/peer/JoinSecret.ts"

export interface Invited {
  /** The value to pass to `--join` on the new node. */
  readonly join: string
  readonly validMillis: number
}

export interface Guest {
  readonly introduction: Introduction
  readonly invitedBy: Caller
  /** Reports that the node is a member now. This uses up the invitation. */
  readonly isIn: () => void
  /** Reports why the node was not added. The node receives this reason when it next asks to join. */
  readonly isNotIn: (why: string) => void
}

export class Invitations extends Context.Service<
  Invitations,
  {
    /** Issues an invitation for one node. */
    readonly invite: Effect.Effect<Invited, InvitationRefused>
    /**
     * Returns whether the joining node may use an invitation. `by` is the invitation's public key. Only the
     * first node that claims an invitation may use it.
     */
    readonly claims: (by: Buffer, introduction: Introduction) => boolean
    /**
     * Puts the node in the queue of nodes to add to the cluster. This method is called each time the node
     * repeats its request to join. If the previous attempt to add the node failed, the method returns the
     * reason.
     */
    readonly letIn: (by: Buffer, introduction: Introduction) => string | undefined
    /** Waits for the next queued node whose invitation is still unused. */
    readonly next: Effect.Effect<Guest>
    /**
     * The key that authenticates the other founding nodes when they ask to join. The key is derived from
     * `--bootstrap-secret`, which all founding nodes share. The field is `undefined` if this node was started
     * without that secret.
     */
    readonly foundingKey: JoinKey | undefined
  }
>()("sealog/Invitations") {}
