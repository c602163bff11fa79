/**
 * The answer to the question "is this node a member?". A member asks its peers this question about a node
 * that it does not know (SPEC §9).
 *
 * The answer `removed` can be trusted even from a peer that lags behind, because the id of a removed member
 * is never reused. The answer `unknown` is not a rejection. The peer might not yet have applied the entry
 * that adds the node or changes the node's key.
 * Proof: `test/domain/membership/members/MembershipVerdict.test.ts`.
 */
import type { Incarnation, MemberId, Pin } from "../../Ids.ts"
import type { Members } from "./Members.ts"

export type MembershipVerdict = "member" | "removed" | "unknown"

interface Subject {
  readonly id: MemberId
  readonly incarnation: Incarnation
  readonly pin: Pin
}

export function standingOf(
  { byId, nextMemberId }: Pick<Members, "byId" | "nextMemberId">,
  { id, incarnation, pin }: Subject
): MembershipVerdict {
  if (id >= nextMemberId) return "unknown"
  const row = byId.get(id)
  if (row?.incarnation !== incarnation) return "removed"
  return row.pin === pin ? "member" : "unknown"
}

/**
 * Combines the peers' answers. If any peer answers `removed`, that is the result, because the answer `member`
 * might be outdated. Returns `undefined` if no peer knows the node.
 */
export function agreed(
  answers: ReadonlyArray<MembershipVerdict | undefined>
): "member" | "removed" | undefined {
  if (answers.includes("removed")) return "removed"
  return answers.includes("member") ? "member" : undefined
}
