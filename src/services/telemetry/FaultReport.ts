/**
 * What somebody needs who looks into a fault of this node, beside its log (SPEC §12): nothing in it opens
 * anything, and no key or value of the store is in it.
 */
import * as Context from "effect/Context"
import type * as Effect from "effect/Effect"
import type { NodeReport } from "../../domain/api/AdminApi.ts"

export class FaultReport extends Context.Service<
  FaultReport,
  { readonly read: Effect.Effect<typeof NodeReport.Type> }
>()("sealog/FaultReport") {}
