/**
 * True if the request claims to come from a member, but its connection is not authenticated (SPEC §9).
 *
 * This is the case for every forwarded request in a cluster that does not authenticate its members. An
 * attacker could pose as a member and send a malformed request, which would halt every node when applied. To
 * prevent this, the leader tests each request that has this flag in a dry run. It proposes the request only
 * if the dry run succeeds.
 * Proof: `test/security/ForgedMember.test.ts`, `test/security/ProposedBytes.test.ts`.
 */
import * as Context from "effect/Context"

export const UnprovenRequest: Context.Reference<boolean> = Context.Reference<boolean>(
  "sealog/UnprovenRequest",
  { defaultValue: () => false }
)
