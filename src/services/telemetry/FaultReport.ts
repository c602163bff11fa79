/**
 * The facts needed to investigate a fault of this node, apart from its log (SPEC §12). The report contains
 * no secret, and no key or value of the store.
 */
import * as Context from "effect/Context"
import type * as Effect from "effect/Effect"
import type { NodeReport } from "../../domain/api/AdminApi.ts"

export class FaultReport extends Context.Service<
  FaultReport,
  { readonly read: Effect.Effect<typeof NodeReport.Type> }
>()("sealog/FaultReport") {}
