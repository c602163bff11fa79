/**
 * Who has asked for what this fibre does (SPEC §21).
 *
 * Set for each connection by who accepts it, and carried to the leader with a request that is handed on.
 * What a node does by itself, its operator has asked for. What must never happen: a connection served
 * without it.
 */
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import type { Caller } from "../../domain/access/Judgement.ts"

export const RequestCaller: Context.Reference<Caller> = Context.Reference<Caller>(
  "sealog/RequestCaller",
  { defaultValue: () => ({ _tag: "Operator" }) }
)

/**
 * Dies with `AccessDenied` if the caller may not do it any more: for who begins it after a wait, in which
 * this node may have applied that. Who judges requests catches it.
 */
export const stillAllowed: Context.Reference<Effect.Effect<void>> = Context.Reference<
  Effect.Effect<void>
>("sealog/stillAllowed", { defaultValue: () => Effect.void })
