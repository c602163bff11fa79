/**
 * Did the request come over a connection that has not proven to be a member's (SPEC §9)?
 *
 * Members without pins forward the requests of their programs that way. Whoever proposes such a request tries
 * it first, because an entry that cannot be applied stops every node. Proof:
 * `test/security/ForgedMember.test.ts`, `test/security/ProposedBytes.test.ts`.
 */
import * as Context from "effect/Context"

export const UnprovenRequest: Context.Reference<boolean> = Context.Reference<boolean>(
  "sealog/UnprovenRequest",
  { defaultValue: () => false }
)
