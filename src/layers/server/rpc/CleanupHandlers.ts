/**
 * The RPC handlers for the audit, for scrubbing and for the check (SPEC §18, §26).
 *
 * A stopping node never waits for an audit to finish. Proof: `test/layers/server/rpc/AuditRequests.test.ts`,
 * `test/e2e/Audit.test.ts`, `test/e2e/Scrub.test.ts`.
 */
import * as Effect from "effect/Effect"
import { AuditApi } from "../../../domain/server/api/AuditApi.ts"
import { CheckApi } from "../../../domain/server/api/CheckApi.ts"
import { PurgeApi } from "../../../domain/server/api/PurgeApi.ts"
import { ScrubApi } from "../../../domain/server/api/ScrubApi.ts"
import { Audit } from "../../../services/encryption/Audit.ts"
import { AuditSurvey } from "../../../services/encryption/AuditSurvey.ts"
import { ClusterScrub } from "../../../services/encryption/ClusterScrub.ts"
import { KeyRetirement } from "../../../services/encryption/KeyRetirement.ts"
import { Purger } from "../../../services/encryption/Purger.ts"
import { Integrity } from "../../../services/replication/Integrity.ts"
import { IntegritySurvey } from "../../../services/replication/IntegritySurvey.ts"
import { RpcDrain } from "./Drain.ts"
import * as Requests from "./Requests.ts"

const CleanupApi = AuditApi.merge(PurgeApi, ScrubApi, CheckApi)

export const layer = CleanupApi.toLayer(
  Effect.gen(function* () {
    const localAudit = yield* Audit
    const auditSurvey = yield* AuditSurvey
    const retirement = yield* KeyRetirement
    const { begin, finish, status } = yield* Purger
    const { member, plan, readiness, room } = yield* ClusterScrub
    const { own } = yield* Integrity
    const integritySurvey = yield* IntegritySurvey
    const { draining } = yield* RpcDrain
    const { serve } = yield* Requests.make
    const untilStopped = <A, E>(work: Effect.Effect<A, E>) => Effect.raceFirst(work, draining)

    return CleanupApi.of({
      MemberAudit: (_, request) => serve(request, untilStopped(localAudit.read)),
      RetireDek: ({ keyId, ...options }, request) =>
        serve(request, retirement.retire(keyId, options)),
      RotationBegin: ({ previousIndex }, request) =>
        serve(request, retirement.rotationBegin(previousIndex)),
      RotationFinish: ({ begunIndex }, request) =>
        serve(request, retirement.rotationFinish(begunIndex)),
      ClusterAudit: (_, request) => serve(request, untilStopped(auditSurvey.read)),

      PurgeBegin: ({ dueMillis, graceMillis }, request) =>
        serve(request, begin(graceMillis, dueMillis)),
      PurgeStatus: (_, request) => serve(request, status),
      PurgeFinish: ({ begunIndex }, request) => serve(request, finish(begunIndex)),

      ScrubReadiness: (_, request) => serve(request, Effect.sync(readiness)),
      EncryptionRoom: (payload, request) => serve(request, untilStopped(room(payload))),
      ScrubPlan: (options, request) => serve(request, plan(options)),
      ScrubMember: ({ memberId, ...options }, request) => serve(request, member(memberId, options)),

      ClusterCheck: (_, request) => serve(request, untilStopped(integritySurvey.check)),
      CheckHealth: (_, request) => serve(request, own.CheckHealth()),
      CheckScan: (_, request) => serve(request, untilStopped(own.CheckScan())),
      CheckPage: (page, request) => serve(request, untilStopped(own.CheckPage(page))),
      CheckVerdict: (verdict, request) => serve(request, untilStopped(own.CheckVerdict(verdict)))
    })
  })
)
