/**
 * A read-only view of this node's applied state: the state machine, the sessions and the members
 * (SPEC §11, §15). The encryption state is in `Sidecar`.
 *
 * Do not cache what you read, because the state changes with the applied index. Only the engine applies
 * entries. Proof: `test/domain/replication/apply/Applier.test.ts`.
 */
import * as Context from "effect/Context"
import type { Applier } from "../../domain/replication/apply/Applier.ts"

export class AppliedState extends Context.Service<
  AppliedState,
  Pick<
    Applier,
    | "canApply"
    | "feed"
    | "history"
    | "isNewWrite"
    | "keyDates"
    | "lifetimeOf"
    | "members"
    | "newestWrite"
    | "position"
    | "purge"
    | "read"
    | "readChanges"
    | "readRows"
    | "rehearse"
    | "rehearsePurge"
    | "resealing"
    | "revision"
    | "rotation"
    | "seals"
    | "session"
    | "tryApply"
  >
>()("sealog/AppliedState") {}

/** A condition on the progress of the jobs that the leader runs in the background. */
export type JobCondition = (state: Pick<AppliedState["Service"], "purge">) => boolean
