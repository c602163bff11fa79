/**
 * Identifies who sent the request that the current fiber is serving (SPEC §21).
 *
 * The server sets the caller for each connection. When a request is forwarded to the leader, the caller's
 * identity is sent with it. The default caller is the operator, who has every permission. This default is
 * meant for a node's own background work, and must never apply to a connection.
 *
 * Proof: `test/layers/server/rpc/DirectWatchers.test.ts`, `test/layers/server/rpc/Authorization.test.ts`.
 */
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import type { Caller } from "../../domain/membership/access/AccessPolicy.ts"

export const RequestCaller: Context.Reference<Caller> = Context.Reference<Caller>(
  "sealog/RequestCaller",
  { defaultValue: () => ({ _tag: "Operator" }) }
)

/**
 * Checks that the caller still has permission for the current request. Run this after every wait, because the
 * caller's access may have been revoked meanwhile. If the permission is gone, the check raises `AccessDenied`
 * as a defect. The authorization middleware turns that defect into an ordinary error.
 */
export const stillAllowed: Context.Reference<Effect.Effect<void>> = Context.Reference<
  Effect.Effect<void>
>("sealog/stillAllowed", { defaultValue: () => Effect.void })
