/**
 * The caller on whose behalf the current fiber works (SPEC §21).
 *
 * The server sets it for each connection, and a forwarded request carries it to the leader. The default is
 * the operator, which covers the work that a node does on its own. A connection must therefore never be
 * served without setting it.
 */
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import type { Caller } from "../../domain/access/Judgement.ts"

export const RequestCaller: Context.Reference<Caller> = Context.Reference<Caller>(
  "sealog/RequestCaller",
  { defaultValue: () => ({ _tag: "Operator" }) }
)

/**
 * Dies with `AccessDenied` if the caller has lost the permission for the current request. Run it before
 * starting work after a wait, during which the node may have applied a revocation. The authorization
 * middleware catches the defect.
 */
export const stillAllowed: Context.Reference<Effect.Effect<void>> = Context.Reference<
  Effect.Effect<void>
>("sealog/stillAllowed", { defaultValue: () => Effect.void })
