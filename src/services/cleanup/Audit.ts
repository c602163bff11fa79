/**
 * What of a node's own files is in clear (SPEC §18): one pass over its log and its state.
 *
 * It reads in pages of bounded size, and gives the thread back between them. What must never happen:
 * something in clear that is not counted. Proof: `test/contracts/Audit.ts`, run against LMDB and memory;
 * `test/e2e/Audit.test.ts`.
 */
import * as Context from "effect/Context"
import type * as Effect from "effect/Effect"
import type { MemberAudit } from "../../domain/audit/MemberAudit.ts"

export class Audit extends Context.Service<
  Audit,
  {
    /** Takes as long as it takes; one at a time, whoever comes meanwhile waits. */
    readonly read: Effect.Effect<MemberAudit>
    /**
     * Has this node applied all that the cluster had decided when it was asked? `false` if nobody could tell
     * it within `NodeConfig.surveyTimeoutMillis`.
     */
    readonly confirmed: Effect.Effect<boolean>
  }
>()("sealog/Audit") {}
