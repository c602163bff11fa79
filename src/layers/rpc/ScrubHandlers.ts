/** The RPC handlers for scrubbing (SPEC §18). Proof: `test/e2e/Scrub.test.ts`. */
import * as Effect from "effect/Effect"
import { ScrubApi } from "../../domain/api/ScrubApi.ts"
import { ClusterScrub } from "../../services/cleanup/ClusterScrub.ts"
import * as Requests from "./Requests.ts"

export const layer = ScrubApi.toLayer(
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
