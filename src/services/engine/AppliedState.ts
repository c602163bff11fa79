/**
 * A read-only view of what this node has applied, apart from the encryption state: the state machine, its
 * sessions and the members (SPEC §11, §15).
 *
 * Do not cache what you read: all of it changes together with the applied index. Only the engine applies
 * entries. Proof: `test/domain/apply/Applier.test.ts`.
 */
import * as Context from "effect/Context"
import type { Applier } from "../../domain/apply/Applier.ts"

export class AppliedState extends Context.Service<
  AppliedState,
  Pick<
    Applier,
    | "canApply"
    | "feed"
    | "history"
    | "keyDates"
    | "members"
    | "position"
    | "read"
    | "readChanges"
    | "readRows"
    | "resealing"
    | "revision"
    | "seals"
    | "session"
    | "tryApply"
  >
>()("sealog/AppliedState") {}
