/**
 * The audits of every member, put together by the one that is asked (SPEC §18).
 *
 * What must never happen: a member that is left out because it does not answer. Proof:
 * `test/layers/front/AuditSurvey.test.ts`.
 */
import * as Context from "effect/Context"
import type * as Effect from "effect/Effect"
import type { ClusterAudit } from "../../domain/api/AuditApi.ts"

export class AuditSurvey extends Context.Service<
  AuditSurvey,
  {
    /** Waits for each member as long as that shows that it is there. */
    readonly read: Effect.Effect<ClusterAudit>
  }
>()("sealog/AuditSurvey") {}
