/**
 * What this node has applied, beside its encryption state: the state machine, its sessions and who the
 * members are (SPEC §11, §15).
 *
 * To be read only, and afresh each time: all of it changes at once, with the applied index. Applying is the
 * engine's. Proof: `test/domain/apply/Applier.test.ts`.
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
