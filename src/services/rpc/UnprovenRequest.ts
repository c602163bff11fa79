/**
 * True if the request arrived on a connection that is not authenticated as a member's (SPEC §9).
 *
 * Members without pins forward their programs' requests that way. The leader tries such a request out before
 * proposing it, because an entry that cannot be applied halts every node. Proof:
 * `test/security/ForgedMember.test.ts`, `test/security/ProposedBytes.test.ts`.
 */
import * as Context from "effect/Context"

export const UnprovenRequest: Context.Reference<boolean> = Context.Reference<boolean>(
  "sealog/UnprovenRequest",
  { defaultValue: () => false }
)
