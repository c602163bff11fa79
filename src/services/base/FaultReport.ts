/**
 * A diagnostic report about this node (SPEC §12). Read it together with the node's log output. The report
 * contains no secrets, and none of the keys or values that users have stored.
 */
import * as Context from "effect/Context"
import type * as Effect from "effect/Effect"
import type { NodeReport } from "../../domain/server/api/AdminApi.ts"

export class FaultReport extends Context.Service<
  FaultReport,
  { readonly read: Effect.Effect<typeof NodeReport.Type> }
>()("sealog/FaultReport") {}
