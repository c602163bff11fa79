/**
 * The RPC handlers for the audit and for scrubbing (SPEC §18).
 *
 * A stopping node never waits for an audit to finish. Proof: `test/layers/rpc/AuditRequests.test.ts`,
 * `test/e2e/Audit.test.ts`, `test/e2e/Scrub.test.ts`.
 */
import * as Effect from "effect/Effect"
import { AuditApi } from "../../domain/api/AuditApi.ts"
import { ScrubApi } from "../../domain/api/ScrubApi.ts"
import { NodeStopped } from "../../domain/engine/Errors.ts"
import { Audit } from "../../services/cleanup/Audit.ts"
import { AuditSurvey } from "../../services/cleanup/AuditSurvey.ts"
import { ClusterScrub } from "../../services/cleanup/ClusterScrub.ts"
import { KeyRetirement } from "../../services/cleanup/KeyRetirement.ts"
import { RpcDrain } from "./Drain.ts"
import * as Requests from "./Requests.ts"

/** How often a running audit checks whether the node is stopping. */
const pauseMillis = 250

export const audit = AuditApi.toLayer(
  Effect.gen(function* () {
    const localAudit = yield* Audit
    const survey = yield* AuditSurvey
    const retirement = yield* KeyRetirement
    const { isDraining } = yield* RpcDrain
    const { serve } = yield* Requests.make

    const failWhenStopping = Effect.sleep(pauseMillis).pipe(
      Effect.repeat({ until: isDraining }),
      Effect.andThen(Effect.fail(new NodeStopped({ reason: "it is shutting down" })))
    )
    const untilStopped = <A>(audit: Effect.Effect<A>) => Effect.raceFirst(audit, failWhenStopping)
    return AuditApi.of({
      MemberAudit: (_, request) => serve(request, untilStopped(localAudit.read)),
      RetireDek: ({ keyId, ...options }, request) =>
        serve(request, retirement.retire(keyId, options)),
      ClusterAudit: (_, request) => serve(request, untilStopped(survey.read))
    })
  })
)

export const scrub = ScrubApi.toLayer(
  Effect.gen(function* () {
    const { member, plan, readiness } = yield* ClusterScrub
    const { serve } = yield* Requests.make
    return ScrubApi.of({
      ScrubReadiness: (_, request) => serve(request, Effect.sync(readiness)),
      ScrubPlan: (options, request) => serve(request, plan(options)),
      ScrubMember: ({ memberId, ...options }, request) => serve(request, member(memberId, options))
    })
  })
)
