/**
 * Collects the audits of all members. Any node can run this survey (SPEC §18).
 *
 * A member that does not answer is still listed. Proof: `test/layers/server/forwarding/AuditSurvey.test.ts`.
 */
import * as Context from "effect/Context"
import type * as Effect from "effect/Effect"
import type { ClusterAudit } from "../../domain/server/api/AuditApi.ts"

export class AuditSurvey extends Context.Service<
  AuditSurvey,
  {
    /**
     * Runs an audit on every member. There is no time limit, but the call gives up on a member that stops
     * responding.
     */
    readonly read: Effect.Effect<ClusterAudit>
  }
>()("sealog/AuditSurvey") {}
