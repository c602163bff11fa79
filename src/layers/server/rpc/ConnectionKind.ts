/**
 * Whether the connection that the current fiber serves comes from a client or from a forwarding member.
 *
 * Proof: `test/security/WaysIn.test.ts`.
 */
import * as Context from "effect/Context"

export const ConnectionKind = Context.Reference<"client" | "member">("sealog/ConnectionKind", {
  defaultValue: () => "client"
})
