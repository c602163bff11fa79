/** The check of `Integrity`, connected to the other members (SPEC §26). */
import * as Context from "effect/Context"
import type * as Effect from "effect/Effect"
import type { ClusterCheck } from "../../domain/server/api/CheckApi.ts"

export class IntegritySurvey extends Context.Service<
  IntegritySurvey,
  { readonly check: Effect.Effect<ClusterCheck> }
>()("sealog/IntegritySurvey") {}
